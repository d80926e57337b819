// Writes the dashboard's script, styles and icon as strings into a module, so that no bundler needs a loader for them.
// `npm run build` and `npm test` run this first. The module is committed, because examples run from the sources.
import fs from 'node:fs';
import path from 'node:path';
import { minifySync } from 'rolldown/utils';
import { root, run } from './run.mjs';

const target = 'src/dashboard/assets.ts';
const sources = {
  script: 'src/dashboard/browser/client.js',
  styles: 'src/dashboard/browser/styles.css',
  icon: 'src/dashboard/browser/icon.svg',
};

/** Leaves an up-to-date module untouched, so that its modification time triggers no rebuild. */
export function writeAssets() {
  const file = path.join(root, target);
  const text = moduleOfAssets(source => fs.readFileSync(path.join(root, source), 'utf8'));

  if (!fs.existsSync(file) || fs.readFileSync(file, 'utf8') !== text) fs.writeFileSync(file, text);
}

/** Checks git's index, because the tests have already regenerated the module in the working tree. */
export function staleAssets() {
  const read = file => run('git', ['show', `:${file}`]);
  return read(target) === moduleOfAssets(read) ? [] : [`${target} is stale in git: run \`npm run build\` and add it`];
}

function moduleOfAssets(read) {
  const lines = Object.entries(sources).map(
    ([name, file]) => `export const ${name} = ${JSON.stringify(minified(file, read(file)))};\n`,
  );

  return ['// Generated from browser/ by scripts/dashboard-assets.mjs: change it there.\n', ...lines].join('');
}

/** The styles have no string that these replacements would change. */
function minified(file, text) {
  if (file.endsWith('.js')) return minifySync(file, text).code;

  return text.replace(/\/\*[^]*?\*\//g, '').replace(/\s*([{};])\s*/g, '$1');
}

if (process.argv[1] === import.meta.filename) writeAssets();
