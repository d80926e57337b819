import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { aSubmission, buildReport, someSubmissions } from '../../support/builders.ts';
import {
  closeOrm,
  createTables,
  dbNameOf,
  drivers,
  dropOrm,
  createOrm,
  openOrm,
  postgresUrl,
} from '../../support/orm.ts';
import { buildPackage, builtPackage, Host, removePackage } from './support/host.ts';

/** A configuration with an enum and console output, as TypeScript and other packages produce. */
const configuration = (body: string) => `
import { defineConfig } from '@mikro-orm/sqlite';
import { defineEntity, p } from '@mikro-orm/core';
console.log('the application says hello');
const Order = defineEntity({ name: 'Order', properties: { id: p.integer().primary() } });
export default ${body};
`;
const manifest = (type: 'module' | 'commonjs') => {
  return JSON.stringify({ name: 'shop', type, devDependencies: { '@mikro-orm/cli': '*' } });
};

let host: Host;
beforeAll(async () => {
  buildPackage();
  host = new Host({
    'package.json': manifest('module'),
    'src/mikro-orm.config.ts': configuration(`defineConfig({ dbName: 'shop.db' as string, entities: [Order] })`),
    'empty.config.js': configuration(`defineConfig({ dbName: 'empty.db', entities: [Order] })`),
    'empty.db': '',
    'missing.config.js': configuration(`defineConfig({ dbName: 'missing.db', entities: [Order] })`),
  });
  await withJobs(async jobs => void (await jobs.submit(aSubmission({ id: 'a-job' }))));
});
afterAll(() => {
  host.remove();
  removePackage();
});

async function withJobs<T>(work: (jobs: Jobs) => Promise<T>): Promise<T> {
  const orm = await openOrm('sqlite', jobEntities, { dbName: path.join(host.folder, 'shop.db') });
  try {
    await createTables(orm).catch(() => {});
    return await work(new Jobs({ orm }));
  } finally {
    await closeOrm(orm);
  }
}

test("a TypeScript configuration is found, and its output does not mix with the command's", async () => {
  const { code, out, err } = await host.types('list', '--json');

  expect({ code, err }).toEqual({ code: 0, err: 'the application says hello\n' });
  expect(JSON.parse(out)).toMatchObject({ jobs: [{ id: 'a-job' }] });
});

test('the exit code distinguishes problems, usage errors and setup errors', async () => {
  expect(await host.types('list')).toMatchObject({ code: 0 });
  expect(await host.types('show', 'nix')).toMatchObject({ code: 1 });
  expect(await host.types('list', '--state', 'nix')).toMatchObject({ code: 2, out: '' });
  expect(await host.types('cancel', '--name', 'mail.send')).toMatchObject({ code: 2 });

  const missing = await host.types('list', '--config', 'missing.config.js');
  expect(missing).toMatchObject({ code: 3, err: expect.stringContaining('Database file missing.db not found.') });
  const empty = await host.types('status', '--config', 'empty.config.js');
  expect(empty).toMatchObject({ code: 3, err: expect.stringContaining('npx mikro-orm migration:create') });
});

test('without @mikro-orm/cli, a JavaScript configuration is found, including one of several ORMs in CommonJS', async () => {
  const production = new Host(
    {
      'package.json': manifest('commonjs'),
      'dist/mikro-orm.config.js': `
        const { defineConfig } = require('@mikro-orm/sqlite');
        exports.__esModule = true;
        exports.default = [
          defineConfig({ dbName: 'nix.db', entities: [] }),
          async name => name === 'audit' && defineConfig({ dbName: ${JSON.stringify(path.join(host.folder, 'shop.db'))}, entities: [] }),
        ];`,
    },
    ['core', 'sqlite'],
  );

  expect(await production.types('list', '--context', 'audit')).toMatchObject({
    code: 0,
    out: expect.stringContaining('a-job'),
  });
  expect(await production.types('list', '--context', 'other')).toMatchObject({ code: 3 });
  production.remove();

  const nothing = new Host({ 'package.json': manifest('module') }, ['core']);
  const { code, err } = await nothing.types('list');
  expect(code).toBe(3);
  expect(err).toContain('Searched for ./dist/mikro-orm.config.js');
  nothing.remove();
});

test('piped output has no colours, and a closed pipe ends the command quietly', async () => {
  expect((await host.types('status')).out).not.toContain('\u001b');

  // Far more than a pipe holds.
  await withJobs(jobs => jobs.submit(someSubmissions(500)));
  const { out, err } = await host.shell('jobs list --json --limit 500 | head -n 1');
  expect({ out, err }).toEqual({ out: '{\n', err: 'the application says hello\n' });
});

test('Ctrl+C exits tail with 0', async () => {
  const tail = host.starts('tail');
  await tail.said('Ctrl+C');
  tail.process.kill('SIGINT');

  expect(await tail.ended).toMatchObject({ code: 0, signal: null });
});

test('Ctrl+C stops a change between two batches, and the reported count is correct', async () => {
  await withJobs(jobs => jobs.submit(someSubmissions(10_000, { definition: buildReport })));
  const change = host.starts('cancel', '--name', 'report.build', '--yes');
  await change.said('would be cancelled');
  change.process.kill('SIGINT');
  const { code, out } = await change.ended;

  const [, said = ''] = /([\d,]+) jobs cancelled.*Stopped by Ctrl\+C/.exec(out) ?? [];
  const { cancelled } = (await withJobs(jobs => jobs.admin.counts())).byState;
  expect(code).toBe(1);
  expect(cancelled).toBe(Number(said.replace(',', '')));
  expect(cancelled).toBeLessThan(10_000);
});

const program = 'test/cli/processes/programs/write-while-read-only.ts';

test('a read-only command uses a connection that cannot write', async () => {
  expect(await host.runs(program)).toMatchObject({ out: 'refused\n' });
});

if (drivers.includes('postgresql')) {
  test('a read-only command cannot write on PostgreSQL either, and an unreachable server is reported', async () => {
    const orm = await createOrm('postgresql', jobEntities);
    const config = (url: string) => `
      import { defineConfig } from '@mikro-orm/postgresql';
      export default defineConfig({ clientUrl: '${url}', dbName: '${dbNameOf(orm)}', entities: [] });`;
    const shop = new Host(
      {
        'package.json': manifest('module'),
        'mikro-orm.config.js': config(postgresUrl()),
        'away.config.js': config('postgresql://postgres@127.0.0.1:1/shop'),
      },
      ['core', 'postgresql', 'cli'],
    );

    expect(await shop.runs(program)).toMatchObject({ out: 'refused\n' });
    expect(await shop.types('doctor')).toMatchObject({
      code: 0,
      out: expect.stringContaining('No problems found, 18 checks passed'),
    });
    const away = await shop.types('status', '--config', 'away.config.js');
    expect(away).toMatchObject({ code: 3, err: expect.stringContaining('ECONNREFUSED') });

    shop.remove();
    await dropOrm(orm);
  });
}

test('signal warns of a pipe without reading it or waiting for its end', async () => {
  // The shell holds the pipe open for writing too, so it never ends.
  const open = await host.shell('mkfifo pipe; { echo next >&0; jobs signal nix go; read line; echo $line; } <>pipe');
  expect(open).toMatchObject({ out: expect.stringMatching(/\nnext\n$/), err: expect.stringContaining('Piped input') });

  expect((await host.shell('jobs signal nix go < package.json')).err).toContain('Piped input');
  expect((await host.types('signal', 'nix', 'go')).err).not.toContain('Piped input');
  expect((await host.shell('echo "{" | jobs signal nix go -')).err).toContain('Invalid JSON in standard input');
});

test.each([
  ['package.json', '{"type":"module",}', ['cli'], /Failed to read .*package\.json: .*position 17/],
  ['mikro-orm.config.js', 'export default {,};', ['cli'], /config\.js: Unexpected token.*\n.*syntax error.*\n$/],
  ['package.json', '{"mikro-orm":{"configPaths":"./a.js"}}', [], /in package\.json must be an array/],
  ['package.json', '\ufeff{"mikro-orm":{"configPaths":["./a.js"]}}', ['cli'], /byte order mark/],
  ['mikro-orm.config.js', '', ['cli'], /config\.js: the file is empty/],
  ['mikro-orm.config.js', 'export const a = {};', [], /config\.js: .*default export/s],
  ['mikro-orm.config.js', Buffer.from('\ufeffexport default {};', 'utf16le'), [], /config\.js: the file isn't UTF-8/],
])('an error names the broken %s (%#)', async (file, content, packages, message) => {
  const broken = new Host({ 'package.json': `\ufeff${manifest('module')}`, [file]: content }, ['core', ...packages]);
  const ended = await broken.types('list');
  broken.remove();

  expect(ended).toMatchObject({ code: 3, err: expect.stringMatching(message) });
});

test("the built package's errors keep their names in a minified bundle, and a subclass keeps its own", () => {
  const [program, bundle] = [path.join(builtPackage, 'names.mjs'), path.join(builtPackage, 'minified')];
  fs.writeFileSync(
    program,
    `import * as main from './dist/index.mjs';
    import { DrainLimitError } from './dist/testing.mjs';
    import { MissingPackageError } from './dist/nats.mjs';
    const errors = Object.entries({ ...main, DrainLimitError, MissingPackageError }).filter(([, type]) => type.prototype instanceof Error);
    const own = { Declined: class extends main.PermanentError {} };
    console.log(JSON.stringify({
      isMinified: main.Jobs.name !== 'Jobs',
      renamed: errors.filter(([name, type]) => type.name !== name).map(([name]) => name),
      names: [new main.PermanentError('no').name, new own.Declined('no').name],
    }));`,
  );
  const options = ['--dir', bundle, '--minify', '--platform=node', '--external=@mikro-orm/core'];
  execFileSync(process.execPath, ['node_modules/rolldown/bin/cli.mjs', program, ...options], { stdio: 'pipe' });

  const output = execFileSync(process.execPath, [path.join(bundle, 'names.js')], { encoding: 'utf8' });

  expect(JSON.parse(output)).toEqual({ isMinified: true, renamed: [], names: ['PermanentError', 'Declined'] });
});
