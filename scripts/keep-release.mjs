// Records this version's API, samples and a database that it wrote under test/released, where tests compare later versions with
// them. It is a step of "Releasing" in CONTRIBUTING.md:
//   npm exec --call 'node scripts/keep-release.mjs'
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { samplePages } from '../test/project/docs/support/pages.ts';
import { interfaceNames } from '../test/released/interface-names.ts';
import { entries } from '../test/released/releases.ts';
import { startPostgres } from '../test/support/postgres.ts';
import { keepSamples } from './release-samples.mjs';
import { inTemporaryFolder, root, run } from './run.mjs';

const { version, exports } = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));
const folder = path.join(root, 'test/released', version);
const dist = path.join(root, 'dist');

if (fs.existsSync(folder)) throw new Error(`${version} was released: what it offered never changes`);
run('npm', ['run', '--silent', 'build']);

fs.mkdirSync(path.join(folder, 'types'), { recursive: true });
// Both formats, because the `.d.mts` files import the shared declarations, which are `.d.cts`.
for (const file of fs.readdirSync(dist).filter(file => /^(?!cli\.).*\.d\.[cm]ts$/.test(file))) {
  fs.writeFileSync(path.join(folder, 'types', file), withoutComments(path.join(dist, file)));
}

const names = {
  subpaths: Object.keys(exports),
  exports: Object.fromEntries(await Promise.all(Object.keys(entries).map(namesIn))),
  errorCodes: errorCodes(),
  events: events(),
  ...interfaceNames(),
};
fs.writeFileSync(path.join(folder, 'names.json'), `${JSON.stringify(names, null, 2)}\n`);
run('oxfmt', [path.join(folder, 'names.json')]);

keepSamples(version, samplePages);

await inTemporaryFolder(async temporary => {
  const server = await startPostgres();
  const [sqlite, postgresql] = [dataOf('sqlite', path.join(temporary, 'shop.db')), dataOf('postgresql', server.url)];
  await server.stop();
  assert.ok(postgresql.answers === sqlite.answers, 'programs read the same on both databases');

  fs.mkdirSync(path.join(folder, 'data'), { recursive: true });
  fs.writeFileSync(path.join(folder, 'data/sqlite.sql'), sqlite.sql);
  fs.writeFileSync(path.join(folder, 'data/postgresql.sql'), postgresql.sql);
  fs.writeFileSync(path.join(folder, 'data/answers.txt'), sqlite.answers);
});

/** In a process of its own, as it leaves work that never ends. */
function dataOf(driver, where) {
  const written = run('node', ['--disable-warning=ExperimentalWarning', 'scripts/release-data.mjs', driver, where]);
  const [sql, answers] = written.split('\0');

  return { sql, answers };
}

async function namesIn(entry) {
  return [entry, Object.keys(await import(path.join(dist, `${entry}.mjs`)))];
}

function withoutComments(file) {
  const source = ts.createSourceFile(file, fs.readFileSync(file, 'utf8'), ts.ScriptTarget.Latest);

  return ts.createPrinter({ removeComments: true }).printFile(source);
}

function errorCodes() {
  const sources = fs.readdirSync(path.join(root, 'src'), { recursive: true }).filter(file => file.endsWith('.ts'));
  const texts = sources.map(file => fs.readFileSync(path.join(root, 'src', file), 'utf8'));

  return texts.flatMap(text => [...text.matchAll(/\bcode = '(\w+)'/g)].map(([, code]) => code)).sort();
}

/** Those that the documentation lists, of `jobs.events` and of the log. */
function events() {
  const page = fs.readFileSync(path.join(root, 'docs/events.md'), 'utf8');
  const tables = page
    .trimEnd()
    .split('\n\n')
    .filter(block => block.startsWith('| `event` |'));
  const cells = tables.flatMap(table => table.split('\n').slice(2)).map(row => row.split('|')[1]);

  return cells.flatMap(cell => cell.match(/\w+/g)).sort();
}
