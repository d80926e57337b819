// The script of docs/tables.md, "SQL for another migration tool". Its files reach the database without MikroORM's migrator.
import { afterEach, expect, test } from '@jest/globals';
import type { MigrationObject } from '@mikro-orm/core';
import { jobMigrations } from '../../migrations/index.ts';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { aJob, insert } from '../entities/rows.ts';
import { createOrm, dropOrm, forEachDriver, mikroOrmMajor, serverUrl, type TestOrm } from '../support/orm.ts';
import { catalogOf } from './catalog.ts';

const ping = defineJob<null>()({ name: 'ping' });
const lastOf10 = jobMigrations.findIndex(({ name }) => name.endsWith('_durable_mysql'));

forEachDriver(driver => {
  const opened: TestOrm[] = [];
  afterEach(async () => {
    for (const orm of opened.splice(0)) await dropOrm(orm);
  });

  async function database(createSchema: boolean): Promise<TestOrm> {
    opened.push(await createOrm(driver, jobEntities, { createSchema }));
    return opened.at(-1)!;
  }

  /** Runs the script as with a release that ships these migrations. Returns the files by name. */
  async function exported(shipped: MigrationObject[]): Promise<Map<string, string>> {
    const { MikroORM } = (await import(`@mikro-orm/${driver}`)) as { MikroORM: { init(options: object): unknown } };
    const files = new Map<string, string>();
    // The script must work without a connection, so every login fails.
    const password = () => Promise.reject(new Error('The script has connected.'));
    const offline = driver === 'sqlite' ? { dbName: ':memory:' } : { clientUrl: serverUrl(driver), password };
    await runSample(sampleWith('docs/tables.md', 'getQueries'), {
      MikroORM: {
        init: (options: object) =>
          MikroORM.init({ ...options, ...offline, ...(mikroOrmMajor === 6 && { connect: false }) }),
      },
      jobEntities,
      jobMigrations: shipped,
      writeFileSync: (name: string, text: string) => files.set(name, text),
    });

    return files;
  }

  async function apply(orm: TestOrm, files: Iterable<[string, string]>): Promise<void> {
    for (const [, text] of [...files].sort(([a], [b]) => a.localeCompare(b))) {
      const statements = driver === 'postgresql' ? [text] : text.split(';\n').slice(0, -1);
      await orm.em.fork().transactional(async em => {
        for (const sql of statements) await em.execute(sql, [], 'run');
      });
    }
  }

  async function expectCurrentTables(orm: TestOrm): Promise<void> {
    expect(await catalogOf(orm, driver)).toEqual(await catalogOf(await database(true), driver));

    const jobs = new Jobs({ orm });
    const kit = testJobs(jobs);
    await jobs.submit(ping.create(null));
    expect(await kit.drain({ handlers: [jobs.handler(ping, () => {})] })).toMatchObject({ succeeded: 1 });
  }

  test('the files create the tables', async () => {
    const orm = await database(false);

    await apply(orm, await exported(jobMigrations));

    await expectCurrentTables(orm);
  });

  test.each([
    ['1.0', lastOf10 + 1],
    ['1.2', lastOf10 + 2],
  ])('the new files upgrade the tables of %s, and keep their rows', async (_, count) => {
    const orm = await database(false);
    const old = await exported(jobMigrations.slice(0, count));
    await apply(orm, old);
    await insert(orm, 'durable_job', aJob({ id: 'old' }));

    const current = [...(await exported(jobMigrations))];
    await apply(
      orm,
      current.filter(([name]) => !old.has(name)),
    );

    expect(current.filter(([name]) => old.has(name))).toEqual([...old]);
    expect(await orm.em.fork().execute('select id from durable_job')).toEqual([{ id: 'old' }]);
    await expectCurrentTables(orm);
  });
});
