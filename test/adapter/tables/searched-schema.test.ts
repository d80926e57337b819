import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../../src/index.ts';
import { aClaim, aSubmission, sendMail } from '../../support/builders.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, isMysql, openOrm, type TestOrm } from '../../support/orm.ts';
import { tablesPerTenant } from './schemas.ts';

const logger = { info() {}, warn() {}, error() {} };
const message = { id: 'm', name: 'placed', version: '1', content: '{}' };
const missingIn = (place: string) => ({
  code: 'SCHEMA_MISSING',
  message: expect.stringContaining(`missing or outdated in ${place}`),
});

const start = (jobs: Jobs) => jobs.executor({ handlers: [jobs.handler(sendMail, async () => {})] }).start();
const calls: Array<[string, (jobs: Jobs, orm: TestOrm) => Promise<unknown>]> = [
  ['start()', start],
  ['submit()', jobs => jobs.submit(sendMail.create({}))],
  ['get()', jobs => jobs.get('a')],
  ['a claim', jobs => jobs.store.claim(aClaim())],
  ['stage()', (jobs, orm) => orm.em.fork().transactional(em => jobs.stage(em, aSubmission()))],
  ['outbox.add()', (jobs, orm) => orm.em.fork().transactional(em => jobs.outbox.add(em, message))],
];

forEachDriver(driver => {
  let orm: TestOrm;

  beforeAll(async () => void (orm = await createOrm(driver, jobEntities, { createSchema: false, file: true })));
  afterAll(() => dropOrm(orm));

  test.each(calls)('without tables, the error of %s says where they were sought', async (_, call) => {
    const place = driver === 'postgresql' ? "the connection's search_path" : `the database "${dbNameOf(orm)}"`;

    await expect(call(new Jobs({ orm, logger }), orm)).rejects.toMatchObject(missingIn(place));
  });

  if (driver === 'sqlite') return;

  // MySQL has another error for a database that doesn't exist.
  const schema = isMysql(driver) ? 'sys' : 'Acme Inc';
  const inSchema = missingIn(`the ${isMysql(driver) ? 'database' : 'schema'} "${schema}"`);

  test('the errors name the configured schema', async () => {
    const other = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), schema });
    const jobs = new Jobs({ orm: other, logger });

    for (const [, call] of calls) await expect(call(jobs, other)).rejects.toMatchObject(inSchema);
  });

  test("the error of stage() names the fork's schema", async () => {
    const other = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), ...tablesPerTenant });
    const jobs = new Jobs({ orm: other, logger });
    const staged = other.em.fork({ schema }).transactional(em => jobs.stage(em, aSubmission()));

    await expect(staged).rejects.toMatchObject(inSchema);
  });

  if (driver === 'postgresql') {
    test('the error of start() has the value of search_path', async () => {
      await orm.em.execute(`alter database ${dbNameOf(orm)} set search_path = billing, public`);
      const jobs = new Jobs({ orm: await openOrm(driver, jobEntities, { dbName: dbNameOf(orm) }), logger });

      await expect(start(jobs)).rejects.toMatchObject(missingIn("the connection's search_path (billing, public)"));
    });
  }
});
