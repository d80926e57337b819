// Bundles `src` and Kysely for child processes, which would spend two fifths of their start on linking those 700 modules.
// Each source file remains an entry point that re-exports from the shared chunks, and `load-bundle.mjs` redirects imports to it.
//   node build-bundle.mjs    prints the bundle's folder
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';

const root = path.join(import.meta.dirname, '../..');
const sources = fs.globSync('src/**/*.ts', { cwd: root }).filter(file => !file.startsWith('src/cli/')); // the CLI reads `import.meta.url`
const files = [...sources.sort(), 'node_modules/kysely/dist/index.js'];

const hash = createHash('sha256');
for (const file of [...files, 'package.json', 'package-lock.json', 'tsconfig.json', import.meta.filename]) {
  hash.update(file).update(fs.readFileSync(path.resolve(root, file)));
}

const folder = path.join(root, 'node_modules/.cache/bundles', hash.digest('hex').slice(0, 16));
if (!fs.existsSync(folder)) await bundle();
console.log(folder);

async function bundle() {
  const { build } = await import('rolldown');
  const draft = `${folder}.${process.pid}`;
  const mainEntryPoint = /\/src\/(core|admin|entities|adapter|executor|relay|unit-of-work)\/(?!operator)/;

  await build({
    cwd: root,
    input: Object.fromEntries(files.map(file => [file, `./${file}`])),
    platform: 'node',
    external: id => !id.startsWith('.') && !path.isAbsolute(id) && !id.includes('@oxc-project/runtime'), // the bundler's helpers
    logLevel: 'silent',
    output: {
      dir: draft,
      entryFileNames: '[name].mjs',
      chunkFileNames: '[name]-[hash].mjs',
      keepNames: true,
      codeSplitting: { groups: [{ name: 'library', test: mainEntryPoint }] },
    },
  });

  // Another test run may have been faster.
  await fs.promises.rename(draft, folder).catch(() => fs.rmSync(draft, { recursive: true }));
}
