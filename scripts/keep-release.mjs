// Records this version's samples and a database that it wrote under test/released, where tests compare later versions with them.
// It is a step of "Releasing" in CONTRIBUTING.md:
//   npm exec --call 'node scripts/keep-release.mjs'
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { samplePages } from '../test/project/docs/support/pages.ts';
import { startPostgres } from '../test/support/postgres.ts';
import { keepSamples } from './release-samples.mjs';
import { inTemporaryFolder, root, run } from './run.mjs';

const { version } = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));
const folder = path.join(root, 'test/released', version);

if (fs.existsSync(folder)) throw new Error(`${version} is already recorded, and a recording is never edited.`);
run('npm', ['run', '--silent', 'build']);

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
