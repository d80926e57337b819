import type { EntityManager } from '@mikro-orm/postgresql';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { inspect } from 'node:util';
import { isRowRejected } from '../../src/adapter/sql/database-errors.ts';
import { sql } from '../../src/adapter/sql/statement.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import { defineJob } from '../../src/index.ts';
import { aborted, latch } from '../executor/support/latch.ts';
import { World } from '../executor/support/world.ts';
import { adapterOf } from '../support/adapter.ts';
import { onMysqlServer } from '../support/mysql.ts';
import { drivers, isMysql } from '../support/orm.ts';
import { until } from '../support/until.ts';

const plain = defineJob<object>()({ name: 'plain' });
const hasty = defineJob<object>()({ name: 'hasty', timeout: '1s' });

describe.each(drivers.filter(isMysql))('on %s', driver => {
  let world: World;
  afterEach(() => world.close());

  const isolation = driver === 'mysql' ? '@@transaction_isolation' : '@@tx_isolation';
  const settings = `select connection_id() as id, @@wait_timeout as idle, @@net_write_timeout as writing,
    @@net_read_timeout as reading, @@autocommit as autocommit, ${isolation} as isolation`;
  const reaches = (id: string, state: string) => until(async () => (await world.job(id)).state === state);

  describe('with one connection', () => {
    beforeEach(async () => void (world = await World.open(driver, { pool: { min: 0, max: 1 } })));
    const session = () => adapterOf(world.orm.em, systemClock).session;
    const current = async () => (await world.orm.em.execute(settings))[0]!;

    test('an own transaction has short timeouts, and restores the settings after a commit and a rollback', async () => {
      await world.orm.em.execute('set wait_timeout = 1234, net_read_timeout = 7');
      const before = await current();

      const [within] = await session().atomically(run => run({ sql: settings, params: [] }));
      const afterCommit = await current();
      const failed = session().atomically(async run => {
        await run(sql`insert into note (id, text) values ('a', '')`);
        throw new Error('failed');
      });

      await expect(failed).rejects.toThrow('failed');
      expect(within).toMatchObject({ idle: 15, writing: 15, reading: 7 });
      expect([afterCommit, await current()]).toEqual([before, before]);
      expect(await world.notes()).toEqual([]);
    });

    test("an own transaction is READ COMMITTED, and the application's next one is not", async () => {
      const other = await world.another();
      const seesInsert = async (id: string, count: () => Promise<unknown[]>) => {
        const { length } = await count();
        await other.orm.em.getConnection().execute(`insert into note (id, text) values (?, '')`, [id]);
        return (await count()).length > length;
      };

      const own = await session().atomically(run => seesInsert('a', () => run(sql`select id from note`)));
      await session().atomically(async () => {});
      const next = await world.orm.em
        .fork()
        .transactional(em => seesInsert('b', () => em.execute('select id from note')));

      expect({ own, next }).toEqual({ own: true, next: false });
    });

    test('consecutive transactions commit or roll back separately, and then return the connection as it was', async () => {
      const [before, own] = [await current(), session()];
      const ids = Array.from({ length: 60 }, (_, n) => String(n + 10));

      for (const id of ids) {
        const insert = own.atomically(async run => {
          await run(sql`insert into note (id, text) values (${id}, '')`);
          if (id.endsWith('5')) throw new Error('failed');
        });
        await (id.endsWith('5') ? expect(insert).rejects.toThrow('failed') : insert);
      }

      expect(await current()).toEqual(before);
      expect(await world.notes()).toEqual(ids.filter(id => !id.endsWith('5')));
    });

    test('the server rolls back an own transaction whose process stops responding, and the pool recovers', async () => {
      const other = await world.another();
      await world.orm.em.execute('set wait_timeout = 2');

      const stalled = session().atomically(async run => {
        await run(sql`insert into note (id, text) values ('a', 'stalled')`);
        await other.orm.em.execute(`insert into note (id, text) values ('a', 'other')`);
      });

      await expect(stalled).rejects.toThrow();
      expect(await world.orm.em.execute('select text from note')).toEqual([{ text: 'other' }]);
    });

    test("a connection that is lost in the application's transaction is replaced", async () => {
      await world.jobs.submit(plain.create({}));

      const lost = world.orm.em.fork().transactional(async em => {
        await onMysqlServer(driver, `kill ${(await em.execute(settings))[0]!.id}`);
        await world.jobs.stage(em, plain.create({}, { id: 'a' }));
      });

      await expect(lost).rejects.toThrow();
      expect(await world.jobs.submit(plain.create({}, { id: 'a' }))).toMatchObject({ created: true });
    });

    test('a connection that has become read-only is replaced, and the write is repeated', async () => {
      await world.jobs.submit(plain.create({}));
      await world.orm.em.execute('set session transaction read only');
      const before = await current();

      await world.jobs.submit(plain.create({}, { id: 'a' }));

      expect((await current()).id).not.toBe(before.id);
      expect((await world.job('a')).state).toBe('queued');
    });

    test("a database error doesn't quote the payload", async () => {
      await world.orm.em.execute(`
        create trigger refuse before insert on durable_job for each row
        signal sqlstate '45000' set message_text = 'not today', mysql_errno = 30001
      `);

      const error: unknown = await world.jobs
        .submit(plain.create({ card: ['top', 'secret'].join(' - ') }))
        .catch(e => e);

      expect(isRowRejected(error)).toBe(true);
      expect(String(error)).toContain('not today');
      expect(inspect(error, { depth: 5, showHidden: true, maxStringLength: null })).not.toContain('secret');
    });
  });

  describe('with a pool', () => {
    beforeEach(async () => void (world = await World.open(driver, { pool: { min: 0, max: 6 } })));

    test.each(['in job.transactional()', 'outside a transaction'])(
      "a timed-out handler's statement %s is cancelled, and its locks are freed",
      async place => {
        const other = await world.another();
        const holder = other.orm.em.fork();
        const ended = latch<unknown>();
        await holder.begin();
        await holder.execute(`insert into note (id, text) values ('held', '')`);
        const blocked = async (em: EntityManager) => {
          const statement = `insert into note (id, text) values ('mine', ''), ('held', '')`;
          await em.execute(statement).then(() => ended.open('inserted'), ended.open);
        };
        const handler = world.jobs.handler(hasty, job =>
          place === 'outside a transaction' ? blocked(job.em) : job.transactional(blocked),
        );

        await world.jobs.submit(hasty.create({}, { id: 'a' }));
        await world.executor([handler], { abortGrace: 100 }).start();
        const error = await ended.opened;
        await other.orm.em.fork().transactional(async em => {
          // Shorter than the handler's own lock timeout.
          await em.execute('set innodb_lock_wait_timeout = 30');
          await em.execute(`insert into note (id, text) values ('mine', '')`);
        });
        await holder.commit();

        expect(error).toMatchObject({ message: expect.not.stringMatching(/lock wait/i) });
        await reaches('a', 'failed');
      },
    );

    test("another process's job and its cancel arrive by polling, before a lease renewal", async () => {
      const other = await world.another();
      const handlers = [world.jobs.handler(plain, job => aborted(job.signal))];
      const executor = world.jobs.executor({ handlers, renewEvery: '5m', lease: '30m' });
      await executor.start();

      await other.jobs.submit(plain.create({}, { id: 'a' }));
      await reaches('a', 'running');
      await other.jobs.cancel('a');
      await until(async () => (await world.job('a')).state !== 'running');
      await executor.stop();

      // The default concurrency leaves two of the pool's connections free.
      expect(world.log.of('executor_started')).toMatchObject([{ concurrency: 4 }]);
      expect((await world.job('a')).cancelRequestedAt).not.toBeNull();
    });
  });
});
