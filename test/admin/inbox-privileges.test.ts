import { afterEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { jobEntities, Jobs } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { useJobs } from '../support/builders.ts';
import { createUser } from '../support/mysql.ts';
import { closeOrm, dbNameOf, forEachDriver, isMysql, openOrm, postgresUrl } from '../support/orm.ts';
import { search, useDeadLetters } from './support/dead-letters.ts';

const all = { limit: 'all' } as const;
const content = 'durable_inbox_content';
const otherTables = jobEntities.map(({ meta }) => meta.tableName).filter(name => name !== content);
const refusal = { code: 'SCHEMA_MISSING', message: expect.stringMatching(/select, delete on .durable_inbox_content/) };

forEachDriver(driver => {
  const on = useJobs(driver);
  const { add, stored, execute } = useDeadLetters(on);
  const cleanups: Array<() => Promise<unknown>> = [];

  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  async function withoutTable(): Promise<Jobs> {
    await execute(`alter table ${content} rename to put_aside`);
    cleanups.push(() => execute(`alter table put_aside rename to ${content}`));

    return on.jobs as unknown as Jobs;
  }

  /** Connects as a role that may use all other tables. */
  async function asRole(privileges: string | null, options: object = {}): Promise<Jobs> {
    const dbName = dbNameOf(on.orm);
    const grants = [
      ...otherTables.map(table => `select, insert, update, delete on ${isMysql(driver) ? `${dbName}.` : ''}${table}`),
      ...(privileges === null ? [] : [`${privileges} on ${isMysql(driver) ? `${dbName}.` : ''}${content}`]),
    ];
    const user = isMysql(driver) ? await createUser(driver, grants) : await createRole(grants);
    const orm = await openOrm(driver, jobEntities, { dbName, ...user.options, ...options } as never);
    cleanups.push(user.drop, () => closeOrm(orm));

    return new Jobs({ orm, clock: on.clock, logger: new Log(), notifications: false }) as unknown as Jobs;
  }

  async function createRole(grants: readonly string[]) {
    const role = `operator_${randomUUID().slice(0, 8)}`;
    await execute(
      [`create role ${role} login password 'secret'`, ...grants.map(g => `grant ${g} to ${role}`)].join(';'),
    );
    const url = Object.assign(new URL(postgresUrl()), { username: role, password: 'secret' });

    return { options: { clientUrl: url.href }, drop: () => execute(`drop owned by ${role}; drop role ${role}`) };
  }

  async function expectNothingStored(jobs: Jobs): Promise<void> {
    const { messages } = await jobs.inbox.list();

    expect(messages).toMatchObject([{ id: 'a' }]);
    expect(messages[0]).not.toHaveProperty('stored');
    expect((await jobs.inbox.list({ keys: ['order:1'] })).messages).toEqual([]);
    expect(await jobs.inbox.get('a', 'billing')).toBeNull();
    expect(await jobs.inbox.replayAll({}, all)).toEqual({ matched: 1, affected: 0 });
    expect(await jobs.inbox.replayAll({ keys: ['order:1'] }, all)).toEqual({ matched: 0, affected: 0 });
    expect(await search(jobs, 'refused')).toMatchObject({ receipts: [{ id: 'a', key: null }], stoppedBy: null });
    expect(await jobs.inbox.replay('a', 'billing')).toBe('waits_for_delivery');
  }

  describe('without the content table', () => {
    test('nothing is stored', async () => {
      await add({ id: 'a', state: null });

      await expectNothingStored(await withoutTable());
    });

    test('discard() erases errors', async () => {
      await add({ id: 'a', state: null });
      const { inbox } = await withoutTable();

      expect(await inbox.discard({ keys: ['order:1'] }, all)).toEqual({ matched: 0, affected: 0 });
      expect(await inbox.discard({}, { ...all, actor: 'ann' })).toEqual({ matched: 1, affected: 1 });
    });

    if (driver !== 'sqlite') {
      test("the calls leave a test's open transaction usable", async () => {
        await add({ id: 'a', state: null });
        const jobs = await withoutTable();
        const em = on.orm.em.fork();
        await em.begin();
        cleanups.push(() => em.rollback());

        await expectNothingStored(jobs);

        expect(await testJobs(jobs).staged(em)).toEqual([]);
      });
    }
  });

  if (driver === 'sqlite') return;

  describe('without privileges on the content table', () => {
    test('nothing is stored', async () => {
      await add({ id: 'a', key: 'order:1' });

      const jobs = await asRole(null);

      await expectNothingStored(jobs);
      expect((await jobs.health()).checks.schema.status).toBe('ok');
    });

    test.each([null, 'select', 'select, update'])(
      'discard() with %s changes nothing, and names the grant',
      async has => {
        await add({ id: 'a', key: 'order:1' });
        const { inbox } = await asRole(has);

        await expect(inbox.discard({}, all)).rejects.toMatchObject(refusal);
        await expect(inbox.discard({ keys: ['order:1'] }, all)).rejects.toMatchObject(refusal);

        expect(await stored()).toEqual(['a']);
        expect((await inbox.list()).messages).toMatchObject([{ lastError: 'Error: refused' }]);
      },
    );

    test('SELECT is enough to replay and discard messages that are not stored', async () => {
      await add({ id: 'a', state: null }, { id: 'b', state: null }, { id: 'c' });
      const { inbox } = await asRole('select');

      expect(await inbox.replay('a', 'billing')).toBe('waits_for_delivery');
      expect(await inbox.discard({ ids: ['b'] }, all)).toEqual({ matched: 1, affected: 1 });
    });

    test('the grant that the error names is enough to discard', async () => {
      await add({ id: 'a' });

      expect(await (await asRole('select, delete')).inbox.discard({}, all)).toEqual({ matched: 1, affected: 1 });
      expect(await stored()).toEqual([]);
    });

    if (driver === 'postgresql') {
      test('discard() works if the table was never written', async () => {
        await add({ id: 'a', state: null });
        await execute(`truncate ${content}`);

        expect(await (await asRole(null)).inbox.discard({}, all)).toEqual({ matched: 1, affected: 1 });
      });

      test('no statement fails, because the server would log each', async () => {
        await add({ id: 'a', key: 'order:1' });
        const logged: string[] = [];
        const jobs = await asRole(null, { debug: ['query'], logger: (line: string) => logged.push(line) });

        await expectNothingStored(jobs);

        expect(logged.length).toBeGreaterThan(10);
        expect(logged.filter(line => line.includes(`from "${content}"`))).toEqual([]);
      });
    }
  });
});
