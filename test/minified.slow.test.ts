import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { jobEntities } from '../src/entities/index.ts';
import { spawnNode } from './support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, serverUrl } from './support/orm.ts';

// Next to the packages, since SQLite's can't be bundled.
const folder = 'node_modules/.cache/minified';
const options = ['--minify', '--platform=node', '--external=better-sqlite3', '--external=pg-native'];

beforeAll(() => {
  const bundler = [
    'node_modules/rolldown/bin/cli.mjs',
    'test/faults/processes/programs/application.ts',
    '--dir',
    folder,
  ];
  execFileSync(process.execPath, [...bundler, ...options], { stdio: 'pipe' });
});
afterAll(() => fs.rmSync(folder, { recursive: true }));

forEachDriver(driver => {
  test('an application works in a minified bundle, where only the entities keep their class names', async () => {
    const orm = await createOrm(driver, jobEntities, { createSchema: false });
    const clientUrl = driver === 'sqlite' ? '' : serverUrl(driver);

    const child = spawnNode(path.join(folder, 'application.js'), [driver, clientUrl, dbNameOf(orm)]);

    expect(await child.exited).toEqual({ code: 0, signal: null });
    expect(child.stderr()).toBe('');
    expect(JSON.parse(child.stdout())).toEqual({
      results: ['42 of 2', '42 of 2'],
      status: 'ok',
      // Another bundled copy of the library finds the entities by these names.
      entities: jobEntities.map(({ meta }) => meta.className),
    });
    await dropOrm(orm);
  });
});
