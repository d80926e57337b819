import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { Rolldown } from 'tsdown';

export interface Bundle {
  readonly worker: string;
  readonly migrate: string;
}

const root = path.join(import.meta.dirname, '../../..');
const nativeAddons = ['better-sqlite3', '@confluentinc/kafka-javascript'];

/**
 * Bundles the application with its packages, because loading their files one by one would take most of a process's
 * life. The library comes from `commit`, or else from the working tree.
 */
export async function bundle(folder: string, commit?: string): Promise<Bundle> {
  const library = commit === undefined ? root : checkOut(commit, path.join(folder, 'source'));

  fs.mkdirSync(folder, { recursive: true });
  fs.symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'));

  await Rolldown.build({
    input: ['worker', 'migrate'].map(name => path.join(import.meta.dirname, `app/${name}.ts`)),
    platform: 'node',
    external: nativeAddons,
    logLevel: 'silent',
    plugins: [{ name: 'library', resolveId: id => resolve(id, library) }],
    output: {
      dir: folder,
      entryFileNames: '[name].mjs',
      chunkFileNames: '[name]-[hash].mjs',
      keepNames: true,
      comments: false,
    },
  });

  return { worker: path.join(folder, 'worker.mjs'), migrate: path.join(folder, 'migrate.mjs') };
}

function checkOut(commit: string, folder: string): string {
  const files = ['src', 'migrations', 'package.json', 'tsconfig.json'];
  const input = execFileSync('git', ['archive', commit, ...files], { cwd: root, maxBuffer: 2 ** 28 });

  fs.mkdirSync(folder, { recursive: true });
  execFileSync('tar', ['-x', '-C', folder], { input });
  fs.symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'));

  return fs.realpathSync(folder);
}

function resolve(id: string, library: string) {
  const [, file] = /^(?:\.\.\/)+((?:src\/.*|migrations\/index)\.ts)$/.exec(id) ?? [];

  return file === undefined ? null : path.join(library, file);
}
