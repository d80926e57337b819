import { afterEach, expect, test } from '@jest/globals';
import { OwnConnections, preparedStatementsOf } from '../../src/adapter/connection/own-connections.ts';
import { OwnSession } from '../../src/adapter/connection/sessions.ts';
import type { Session } from '../../src/adapter/sql/session.ts';
import { sqlDialectOf } from '../../src/adapter/sql/sql-dialect-of.ts';
import { prepared, sql } from '../../src/adapter/sql/statement.ts';
import { ConnectionTimeoutError } from '../../src/core/basics/errors.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { ManualClock } from '../support/builders.ts';
import { createOrm, dropOrm, forEachDriver, mikroOrmMajor, type TestOrm } from '../support/orm.ts';

const pauseOf = (name: string) =>
  prepared(sql`insert into durable_job_queue (name, paused, updated_at) values (${name}, ${true}, ${5})`);
const pause = pauseOf('mails');

const calls: Array<[string, (session: Session) => Promise<unknown>]> = [
  ['a statement', ({ write }) => write(pause)],
  ['a transaction', ({ atomically }) => atomically(run => run(pause))],
];

forEachDriver(driver => {
  let orm: TestOrm;
  afterEach(() => dropOrm(orm));

  describe.each([true, false])('with prepared statements: %s', isPrepared => {
    test.each(calls)('%s uses one timer for all of its waits, and clears it when done', async (_, call) => {
      const { session, timers } = await aSession();

      await call(session);

      expect(timers).toEqual([{ ms: 400, isCancelled: true }]);
      expect(await queues()).toEqual(['mails']);
    });

    test.each(calls)(
      '%s that gets no connection in time throws a timeout error, and is not sent later',
      async (_, call) => {
        const { session, ring } = await aSession();
        const em = orm.em.fork();
        await em.begin();

        const outcome = call(session).catch((error: unknown) => error);
        ring();

        expect(await outcome).toBeInstanceOf(ConnectionTimeoutError);
        await em.commit();
        for (let turn = 0; turn < 4; turn++) expect(await queues()).toEqual([]);
      },
    );

    test('a read also uses one timer', async () => {
      const { session, timers } = await aSession();

      await session.read(prepared(sql`select name from durable_job_queue where name = ${'mails'}`));

      expect(timers).toEqual([{ ms: 400, isCancelled: true }]);
    });

    if (driver === 'postgresql' && isPrepared && mikroOrmMajor === 7) {
      test.each(calls)(
        '%s whose prepared statement is missing is resent unprepared, with a new timeout',
        async (_, call) => {
          const { session, timers } = await aSession();
          await session.write(pauseOf('first'));
          await orm.em.fork().execute('deallocate all');

          await call(session);

          const limit = { ms: 400, isCancelled: true };
          expect(timers).toEqual([limit, limit, limit]);
          expect(await queues()).toEqual(['first', 'mails']);
        },
      );

      test('a read whose prepared statement is missing is resent unprepared', async () => {
        const { session } = await aSession();
        const find = () => session.read(prepared(sql`select name from durable_job_queue where name = ${'mails'}`));
        await session.write(pause);
        await find();
        await orm.em.fork().execute('deallocate all');

        expect(await find()).toEqual([{ name: 'mails' }]);
      });
    }

    async function aSession() {
      orm = await createOrm(driver, jobEntities, { pool: { min: 0, max: 1 } });
      const em = orm.em as never;
      const dialect = sqlDialectOf(em);
      const prepare = isPrepared ? preparedStatementsOf(em, dialect, new ManualClock()) : null;
      const timers: { ms: number; isCancelled: boolean }[] = [];
      let ring = () => {};
      const session = new OwnSession(new OwnConnections(em, dialect, prepare), Math.random).withAcquireTimeout({
        ms: 400,
        operation: 'pause()',
        setTimer: (ms, whenOver) => {
          const timer = { ms, isCancelled: false };
          timers.push(timer);
          ring = whenOver;
          return () => void (timer.isCancelled = true);
        },
      });

      return { session, timers, ring: () => ring() };
    }
  });

  async function queues(): Promise<string[]> {
    const rows: { name: string }[] = await orm.em.fork().execute('select name from durable_job_queue order by name');
    return rows.map(({ name }) => name);
  }
});
