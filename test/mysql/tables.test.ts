import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Job, jobEntities, Jobs } from '../../src/index.ts';
import { countIn, mail, onMetadata, runBoth, tablesPerTenant } from '../adapter/tables/schemas.ts';
import { hostWithList } from '../migrations/host.ts';
import { createUser } from '../support/mysql.ts';
import {
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  isMysql,
  openOrm,
  type OrmOptions,
  type TestOrm,
} from '../support/orm.ts';

describe.each(drivers.filter(isMysql))('on %s', driver => {
  let orm: TestOrm;
  let cleanUps: Array<() => Promise<unknown>>;
  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities);
    cleanUps = [() => dropOrm(orm)];
  });
  afterEach(async () => {
    for (const cleanUp of cleanUps) await cleanUp();
  });

  async function otherDatabase(createSchema = true): Promise<string> {
    const other = await createOrm(driver, jobEntities, { createSchema });
    cleanUps.push(() => dropOrm(other));

    return dbNameOf(other);
  }

  async function start(on: TestOrm): Promise<void> {
    const jobs = new Jobs({ orm: on });
    const executor = jobs.executor({ handlers: [jobs.handler(mail, () => {})] });
    await executor.start();
    await executor.stop();
  }

  test('a statement whose index is missing asks for the migrations', async () => {
    await orm.em.execute('drop index durable_job_claim on durable_job');

    const { checks } = await new Jobs({ orm }).health();

    expect(checks.schema).toEqual({ status: 'down', problem: expect.stringContaining('SchemaMissingError') });
  });

  describe('start()', () => {
    test('names the missing tables and columns', async () => {
      await orm.em.execute('drop table durable_job_step');
      await orm.em.execute('alter table durable_job drop column trace_state');

      await expect(start(orm)).rejects.toThrow('(not found: durable_job.trace_state, durable_job_step)');
    });

    test("accepts the application's own columns, however many and whatever their collation is", async () => {
      const columns = Array.from(
        { length: 20 },
        (_, n) => `add ${'a'.repeat(60)}${n} char(1) collate latin1_bin first`,
      );
      await orm.em.execute(`alter table durable_job ${columns.join(', ')}`);

      await expect(start(orm)).resolves.toBeUndefined();
    });

    test('rejects tables that ignore case or trailing spaces, or have no transactions', async () => {
      await orm.em.execute('alter table durable_job_queue convert to character set utf8mb4 collate utf8mb4_bin');
      await orm.em.execute('alter table durable_executor engine = MyISAM');

      await expect(start(orm)).rejects.toMatchObject({
        code: 'SCHEMA_MISSING',
        message: expect.stringMatching(
          /durable_executor uses the MyISAM engine .*; durable_job_queue uses the collation utf8mb4_bin /,
        ),
      });
    });

    async function asUser(privilegesOn: (table: string) => string | null): Promise<TestOrm> {
      const tables = jobEntities.map(({ meta }) => meta.tableName).filter(table => privilegesOn(table) !== null);
      const user = await createUser(
        driver,
        tables.map(table => `${privilegesOn(table)} on ${dbNameOf(orm)}.${table}`),
      );
      cleanUps.push(user.drop);

      return openOrm(driver, jobEntities, { ...user.options, dbName: dbNameOf(orm) });
    }

    test('names the privileges that an executor lacks', async () => {
      const withheld: Record<string, string | null> = { durable_job: 'select, insert', durable_job_queue: null };
      const restricted = await asUser(table => (table in withheld ? withheld[table]! : 'all'));

      await expect(start(restricted)).rejects.toThrow(
        'Grant it update on `durable_job`; select on `durable_job_queue`.',
      );
    });

    test('needs no privileges on the audit trail or on stored dead letters', async () => {
      const restricted = await asUser(table =>
        ['durable_job_audit', 'durable_inbox_content'].includes(table) ? null : 'select, insert, update, delete',
      );

      await expect(start(restricted)).resolves.toBeUndefined();
    });
  });

  describe('a schema is a database', () => {
    const perTenant = () => openOrm(driver, jobEntities, { dbName: dbNameOf(orm), ...tablesPerTenant });

    test.each<[string, (schema: string) => OrmOptions]>([
      ['the configuration', schema => ({ schema })],
      ['the entities', schema => onMetadata(meta => (meta.schema = schema))],
    ])('the migration, the library and em.find() use the schema of %s', async (_, optionsFor) => {
      const schema = await otherDatabase(false);
      const host = await hostWithList(driver, optionsFor(schema));
      cleanUps.push(() => dropOrm(host));
      await expect(start(host)).rejects.toThrow('(not found: durable_job, ');

      await host.migrator.up();

      expect(await runBoth(new Jobs({ orm: host }), host.em)).toEqual(['succeeded', 'succeeded']);
      expect(await countIn(orm, schema)).toEqual([2]);
      expect(await host.em.fork().count(Job, {})).toBe(2);
    });

    test("a `Jobs` on a tenant's fork runs what is staged for that tenant", async () => {
      const schema = await otherDatabase();
      const fork = (await perTenant()).em.fork({ schema });

      expect(await runBoth(new Jobs({ orm: { em: fork } }), fork)).toEqual(['succeeded', 'succeeded']);
      expect(await countIn(orm, dbNameOf(orm), schema)).toEqual([0, 2]);
    });

    test('a transaction stages jobs in the schema that it reads them from', async () => {
      const schema = await otherDatabase();
      const host = await perTenant();
      const jobs = new Jobs({ orm: host });

      const found = await host.em.fork({ schema }).transactional(async em => {
        await jobs.stage(em, mail.create({}));
        return em.count(Job, {});
      });

      expect(found).toBe(1);
      expect(await countIn(orm, dbNameOf(orm), schema)).toEqual([0, 1]);
    });

    test("start() reports missing tables if the schema doesn't exist", async () => {
      const host = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), schema: 'no_such_tenant' });

      await expect(start(host)).rejects.toMatchObject({ code: 'SCHEMA_MISSING' });
    });
  });
});
