// What would be published: its size, its files, the links between them, its exports (publint) and its types for every
// kind of importer (attw).
import fs from 'node:fs';
import path from 'node:path';
import { inTemporaryFolder, pack, report, root, run } from './run.mjs';

const maxUnpackedBytes = 7_000_000;
const manifest = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));

await inTemporaryFolder(folder => {
  const { tarball, files, unpackedSize } = pack(folder);

  report(`package of ${unpackedSize} bytes`, [
    ...(unpackedSize > maxUnpackedBytes ? [`unpacks to ${unpackedSize} bytes; the limit is ${maxUnpackedBytes}`] : []),
    ...filesProblems(files),
    ...files.filter(file => file.endsWith('.md')).flatMap(page => deadLinks(page, files)),
    ...files.filter(file => /\.d\.[cm]ts$/.test(file)).flatMap(shortenedNames),
    ...attempt(() => run('publint', ['run', tarball, '--strict'])),
    ...attempt(() => run('attw', [tarball, '--format', 'ascii', '--no-emoji'])),
  ]);
});

function filesProblems(files) {
  const promised = ['package.json', 'README.md', 'LICENSE', 'CHANGELOG.md', ...exported(manifest.exports)];
  const missing = promised.filter(file => !files.includes(file)).map(file => `missing from the package: ${file}`);
  const foreign = files
    .filter(file => !promised.includes(file) && !/^(dist\/|docs\/|examples\/outbox-handler\/[^/]+$)/.test(file))
    .map(file => `should not be in the package: ${file}`);

  return [...missing, ...foreign];
}

/** Users' type errors would say `j` for `JobDefinition`. */
function shortenedNames(file) {
  const exports = fs.readFileSync(path.join(root, file), 'utf8').match(/^export \{.*\}/gm) ?? [];
  const shortened = exports.join('\n').match(/ as \w{1,2}[, ]/g) ?? [];
  return shortened.length === 0 ? [] : [`${file}: exports ${shortened.length} types by names of a letter or two`];
}

/** A reader in a registry or in node_modules has only the files of the package. */
function deadLinks(page, files) {
  const text = fs.readFileSync(path.join(root, page), 'utf8');
  const targets = [...text.matchAll(/\]\((?!https?:)([^)#\s]+)/g)].map(([, target]) =>
    path.join(path.dirname(page), target),
  );
  const isThere = target => files.some(file => file === target || file.startsWith(`${target}/`));

  return targets.filter(target => !isThere(target)).map(target => `${page}: links to ${target}, not in the package`);
}

function exported(target) {
  return typeof target === 'string' ? [path.normalize(target)] : Object.values(target).flatMap(exported);
}

function attempt(check) {
  try {
    check();
    return [];
  } catch (error) {
    return [error.message];
  }
}
