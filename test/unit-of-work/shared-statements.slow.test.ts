import { afterEach, describe, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { RawConnection } from '../../src/adapter/drivers/kysely.ts';
import { knexClientOf } from '../../src/adapter/drivers/mikro-orm.ts';
import { driverPoolOf } from '../../src/adapter/patches/native-client.ts';
import { MessageContractError } from '../../src/core/messages/message.ts';
import { Jobs } from '../../src/jobs.ts';
import type { Unit } from '../../src/unit-of-work/unit.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { dropOrm, forEachDriver, isMysql, mikroOrmMajor } from '../support/orm.ts';
import { until } from '../support/until.ts';
import {
  aMessage,
  createWorld,
  inMs,
  Payment,
  receiptOf,
  sendReceipt,
  stored,
  type Em,
  type World,
  type WorldOptions,
} from './world.ts';

forEachDriver(driver => {
  let world: World;
  let jobs: Jobs<Em>;

  afterEach(() => dropOrm(world.orm));

  /** Unlike `world.unitOfWork`, `jobs` prepares its statements. */
  async function open(options?: WorldOptions) {
    world = await createWorld(driver, options);
    const logger = { info() {}, warn() {}, error() {} };
    jobs = new Jobs<Em>({ orm: world.orm, logger, notifications: false, unitOfWork: { busyWait: 0 } });
    await consume('first');
    world.queries.length = 0;
  }

  const pay = (id: string) => async (unit: Unit<Em>) => {
    unit.em.persist(new Payment(id));
    unit.outbox.add(aMessage({ id: `${id}:out` }));
  };
  const consume = async (id: string, work = pay(id)) =>
    (await jobs.unitOfWork.consume(aMessage({ id }), 'billing', work)).outcome;
  const consumeAll = (...ids: string[]) => Promise.all(ids.map(id => consume(id)));
  const execute = (sql: string) => world.orm.em.fork({ disableContextResolution: true }).execute(sql);
  const sent = (pattern: RegExp) => world.queries.filter(query => pattern.test(query));
  const receiptInserts = () => sent(/insert into \S*durable_inbox_message/).length;

  async function openTransaction() {
    const em = world.orm.em.fork();
    await em.begin();
    return em;
  }

  test('a message with an outgoing one takes few statements', async () => {
    await open();

    expect(await consume('a')).toBe('processed');

    expect(sent(/durable_inbox_message/)).toHaveLength(2);
    expect(sent(/durable_(in|out)box_message/)).toHaveLength(driver === 'postgresql' ? 2 : isMysql(driver) ? 4 : 3);
    expect(sent(/autocommit = 0/)).toEqual([]);
  });

  test('concurrent deliveries each get the answer for their own receipt', async () => {
    await open();
    const odd = `'"\\?$1{😀}`;
    const changed = jobs.unitOfWork.consume(aMessage({ id: 'first', content: '{}' }), 'billing', pay('changed'));
    const [outcomes] = await Promise.all([
      consumeAll(odd, 'first', 'twice', 'twice'),
      expect(changed).rejects.toThrow(MessageContractError),
    ]);

    expect(outcomes.slice(0, 2)).toEqual(['processed', 'already_processed']);
    expect(outcomes.slice(2).sort()).toEqual([expect.stringMatching(/busy|already_processed/), 'processed']);
    expect((await stored(world)).payments.sort()).toEqual([odd, 'first', 'twice']);
  });

  describe('the completion of a receipt', () => {
    test.each([1, 4, 101])('commits with %d outgoing messages, in the order of their key', async count => {
      await open();
      const ids = Array.from({ length: count }, (_, index) => `out-${900 - index}`);

      await consume('a', async ({ outbox }) => ids.forEach(id => outbox.add(aMessage({ id }), { key: 'k' })));

      expect((await stored(world)).outbox).toEqual(['first:out', ...ids]);
      expect(await receiptOf(world, 'a')).toMatchObject({ state: 'processed' });
    });

    test.each([
      ['the same', aMessage().content, 'processed'],
      ['other', '{}', 'failed'],
    ])('follows the check of an outgoing message that is stored with %s content', async (_, content, state) => {
      await open();

      expect(await consume('a', async ({ outbox }) => outbox.add(aMessage({ id: 'first:out', content })))).toBe(state);
      expect(await receiptOf(world, 'a')).toMatchObject({ state });
    });

    test('rolls the outgoing messages back if the lease has expired', async () => {
      await open();

      const outcome = await consume('a', async unit => {
        await pay('a')(unit);
        await unit.em.execute("update durable_inbox_message set lease_until = 1 where message_id = 'a'");
      });

      expect(outcome).toBe('lost');
      expect(await stored(world)).toMatchObject({ payments: ['first'], outbox: ['first:out'] });
    });
  });

  if (driver !== 'postgresql') return;

  test("an outgoing message has the same columns as without a receipt, and the defaults of the application's", async () => {
    await open();
    await execute('create domain tenant as text not null');
    await execute("alter table durable_outbox_message add tenant tenant default 'shop'");
    const options = {
      destination: 'd',
      key: 'k',
      correlationId: '1',
      traceParent: 'p',
      traceState: 's',
      sendBefore: new Date(4e12),
    };
    const add = async ({ outbox }: Unit<Em>) => outbox.add(aMessage({ content: '\0\\u0000"?😀' }), options);
    const take = () =>
      execute(
        `delete from durable_outbox_message m where id = 'm-1' returning to_jsonb(m) - 'created_at' - 'next_send_at' as row`,
      );

    await jobs.unitOfWork.execute(add);
    const expected = await take();
    await consume('a', add);

    expect(expected).toHaveLength(1);
    expect(await take()).toEqual(expected);
  });

  test('the lease is renewed while an outgoing message waits for another transaction', async () => {
    await open();
    const other = await openTransaction();
    await jobs.outbox.add(other, aMessage({ id: 'a:out' }));
    const consumed = world.unitOfWork.consume(aMessage(), 'billing', pay('a'));

    try {
      await untilBlocked(world.orm);
      expect(world.time.timers).toEqual([20_000]);
      world.time.advance(20_000);
      await until(async () => (await receiptOf(world)).leaseUntil === inMs(world.time, 60_000));
    } finally {
      await other.rollback();
    }

    expect((await consumed).outcome).toBe('processed');
    expect((await stored(world)).outbox).toContain('a:out');
  });

  test.each([0, 1])('a message with %d outgoing ones is not blamed for a lost prepared statement', async count => {
    await open({ pool: { min: 1, max: 1 } });
    const logger = { info() {}, warn() {}, error() {} };
    jobs = new Jobs<Em>({ orm: world.orm, logger, unitOfWork: { maxFailures: 0, busyWait: '1m' } });
    await consume('plain', async () => {});

    const outcome = await consume('a', async unit => {
      await unit.em.execute('deallocate all');
      if (count > 0) await pay('a')(unit);
    });

    expect(outcome).toBe('processed');
    expect(await receiptOf(world, 'a')).toMatchObject({ failureCount: 0 });
  });

  describe('a group of receipts', () => {
    test('is one statement, which commits before any callback and leaves no lock timeout', async () => {
      await open();
      const seen: unknown[] = [];
      const look = async ({ em }: Unit<Em>) => {
        const query = "select count(*)::int as n, current_setting('lock_timeout') as ms from durable_inbox_message";
        seen.push(...(await em.execute(query)));
      };

      await Promise.all(['a', 'b', 'c'].map(id => consume(id, look)));

      expect(receiptInserts()).toBe(1);
      expect(seen).toEqual(Array(3).fill({ n: 4, ms: '0' }));
    });

    test('is handled although the database refuses one', async () => {
      await open();
      await execute("alter table durable_inbox_message add constraint no_b check (message_id <> 'b')");

      const [outcomes] = await Promise.all([consumeAll('a', 'c'), expect(consume('b')).rejects.toThrow('no_b')]);

      expect(outcomes).toEqual(['processed', 'processed']);
    });

    test.each([
      ['updated', 'first', 'update durable_inbox_message set failure_count = 1', 'already_processed'],
      ['deleted', 'first', 'delete from durable_inbox_message', 'already_processed'],
      ['inserted', 'new', "update durable_inbox_message set message_id = 'new'", 'processed'],
    ])('is handled while an open transaction has %s one', async (_, id, sql, outcome) => {
      await open();
      const other = await openTransaction();
      await other.execute(sql);
      const locked = consume(id);

      try {
        expect(await consumeAll('a', 'z')).toEqual(['processed', 'processed']);
        await untilBlocked(world.orm);
      } finally {
        await other.rollback();
      }

      expect(await locked).toBe(outcome);
    });

    test('whose connection is lost runs no callback, and is handled when it is redelivered', async () => {
      await open();
      const other = await openTransaction();
      await other.execute('lock table durable_inbox_message');
      const settled = Promise.allSettled([consume('a'), consume('b')]);
      await untilBlocked(world.orm);
      await other.execute(
        'select pg_terminate_backend(pid) from pg_stat_activity where pg_backend_pid() = any(pg_blocking_pids(pid))',
      );

      expect((await settled).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
      // Until its socket closes, the pool hands the connection out again. A query on it waits for that.
      await Promise.allSettled(Array.from({ length: 10 }, () => execute('select 1')));
      await other.rollback();
      expect(await consumeAll('a', 'b')).toEqual(['processed', 'processed']);
    });

    test('goes to the schema of the ORM', async () => {
      await open({ schema: 'billing' });

      expect(await consumeAll('a', 'b')).toEqual(['processed', 'processed']);
      expect(sent(/insert into "billing"."durable_inbox_message"/)).toHaveLength(1);
    });

    test('is formed beside an executor, which wraps the checkout', async () => {
      await open();
      const executor = jobs.executor({ handlers: [jobs.handler(sendReceipt, async () => {})] });
      await executor.start();

      await consumeAll('a', 'b').finally(() => executor.stop());

      expect(receiptInserts()).toBe(1);
    });

    const ownStatements: Record<string, () => unknown> = {
      'row-level security': () => execute('alter table durable_inbox_message enable row level security'),
      'an `onQuery` hook': () => world.orm.config.set('onQuery', (sql: string) => `${sql} /* tenant */`),
      '`sharedStatements: false`': () => (jobs = new Jobs<Em>({ orm: world.orm, sharedStatements: false })),
      "the application's wrapper of the checkout": async () => {
        const [pool, method] = [
          knexClientOf(world.orm.em) ?? (await driverPoolOf(world.orm.em))!,
          mikroOrmMajor === 6 ? 'acquireConnection' : 'connect',
        ];
        Reflect.set(pool, method, Reflect.get(pool, method).bind(pool));
        const executor = jobs.executor({ handlers: [jobs.handler(sendReceipt, async () => {})] });
        await executor.start();
        await executor.stop();
      },
    };

    test('is inserted by one statement despite `onQuery` with `sharedStatements: true`', async () => {
      await open({ onQuery: sql => `${sql} /* shop */` });
      await execute('alter table durable_inbox_message add inserted_by bigint default txid_current()');
      jobs = new Jobs<Em>({ orm: world.orm, sharedStatements: true });

      expect(await consumeAll('a', 'b')).toEqual(['processed', 'processed']);
      expect(await execute(`select distinct inserted_by from durable_inbox_message`)).toHaveLength(2);
    });

    test.each(Object.keys(ownStatements))('is inserted by each caller with %s', async name => {
      await open();
      await execute('alter table durable_inbox_message add inserted_by bigint default txid_current()');
      await ownStatements[name]!();

      expect(await consumeAll('a', 'b')).toEqual(['processed', 'processed']);
      expect(await execute('select distinct inserted_by from durable_inbox_message')).toHaveLength(3);
    });

    if (mikroOrmMajor === 7) {
      test('or of submitted jobs is not formed if a hook gives each connection the tenant of its caller', async () => {
        const tenant = new AsyncLocalStorage<string>();
        await open({
          onReserveConnection: async connection =>
            void (await (connection as RawConnection).executeQuery({
              sql: `set app.tenant = '${tenant.getStore()}'`,
              parameters: [],
            })),
        });
        await execute("alter table durable_inbox_message add tenant text default current_setting('app.tenant')");

        await Promise.all(['a', 'b'].map(id => tenant.run(id, () => consume(id))));

        expect(await execute('select tenant from durable_inbox_message where tenant = message_id')).toHaveLength(2);

        await execute("alter table durable_job add tenant text default current_setting('app.tenant')");
        await Promise.all(
          ['a', 'b'].map(scope =>
            tenant.run(scope, () => jobs.submit(sendReceipt.create({ payment: 'p' }, { scope }))),
          ),
        );

        expect(await execute('select tenant from durable_job where tenant = scope')).toHaveLength(2);
      });
    }
  });
});
