// Which statements of the library's transactions share a round trip, and what happens when the server skips the COMMIT.
import { afterEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import pg from 'pg';
import { Jobs, MessageContractError } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import type { OrmOptions } from '../../support/orm.ts';
import { aMessage } from '../../unit-of-work/world.ts';
import { Account, Application, declined, deposit, kinds, Note, task, type Kind, type Work } from './application.ts';

const app = new Application();
const parts = {
  begin: 'start transaction',
  select: 'from "account"',
  insert: 'insert into "note"',
  update: 'update "account"',
  commit: '\0commit\0',
  rollback: 'rollback\0',
};
const reset = () => app.sql('delete from durable_job; delete from durable_inbox_message; delete from note');

async function book(em: EntityManager): Promise<void> {
  await deposit(em);
  em.create(Note, { id: 'n', text: '' });
}

/** Opens one connection, and prepares the library's statements on it. */
async function warmedUp(kind: Kind, options?: OrmOptions) {
  const proxy = await app.proxy({ ...options, pool: { min: 1, max: 1 } });
  for (const work of [() => {}, () => {}]) await app.run(kind, work).then(reset);

  return proxy;
}

/** Each round trip from BEGIN to the transaction's end, as the names of its parts. The outcome has no name. */
async function roundTripsOf(kind: Kind, work: Work, options?: OrmOptions): Promise<string[]> {
  const proxy = await warmedUp(kind, options);
  const ofConnections = new Map<object, string[]>();
  proxy.forgetsAt = (data, connection) => {
    // A simple query has its length, and no statement name, before its text.
    const text = data.toString('latin1').replace(/^Q..../s, '\0');
    const names = Object.entries(parts).flatMap(([name, part]) => (text.includes(part) ? name : []));
    ofConnections.getOrInsert(connection, []).push(names.join(' '));
    return null;
  };
  await app.run(kind, work);

  const begins = (trip: string) => trip.includes('begin');
  const trips = ofConnections.values().find(each => each.some(begins)) ?? [];
  const first = trips.findIndex(begins);
  return trips.slice(first, trips.findIndex((trip, at) => at >= first && /commit|rollback/.test(trip)) + 1);
}

describe.each(kinds)('%s', kind => {
  test('that loads and changes entities takes two round trips', async () => {
    expect(await roundTripsOf(kind, book)).toEqual(['begin select', 'insert update commit']);
    expect([await app.balances(), await app.notes()]).toEqual([{ a: 101 }, { n: '' }]);
  });

  test('that only creates entities takes one', async () => {
    const create = (em: EntityManager) => em.create(Note, { id: 'n', text: '' });

    expect(await roundTripsOf(kind, create)).toEqual(['begin insert commit']);
  });

  test('sends each write at once if a subscriber or the query log could tell, and COMMIT too if a subscriber precedes it', async () => {
    const early = ['begin select', 'insert', 'update'];
    const options: OrmOptions[] = [
      { subscribers: [{ afterUpdate() {} }] },
      { debug: true, logger() {} },
      { subscribers: [{ beforeTransactionCommit() {} }] },
    ];
    const trips = [];
    for (const each of options) trips.push(await reset().then(() => roundTripsOf(kind, book, each)));

    expect(trips).toEqual([
      [...early, 'commit'],
      [...early, 'commit'],
      [...early, '', 'commit'],
    ]);
  });

  test('answers a write that the callback left running with its row count', async () => {
    await warmedUp(kind);
    let counts!: Promise<number[]>;

    await app.run(kind, async em => {
      await book(em);
      // Each begins after another number of microtasks, so some arrive during the final flush.
      const after = async (ticks: number) => {
        while (ticks-- > 0) await Promise.resolve();
        return em.nativeUpdate(Account, 'a', { id: 'a' });
      };
      counts = Promise.all([10, 20, 30, 40].map(after));
    });

    expect(await counts).toEqual([1, 1, 1, 1]);
  });

  test('stores nothing after a failed late write, and leaves its entities unflushed', async () => {
    await warmedUp(kind);
    let account!: Account;

    const ending = await app.run(kind, em => (account = em.create(Account, { id: 'a', balance: 7 })));
    await app.sql('delete from account');
    await app.orm.em.fork().persist(account).flush();

    expect(ending).toMatchObject({ isCommitted: false, error: { name: 'UniqueConstraintViolationException' } });
    expect(await app.balances()).toEqual({ a: 7 });
  });

  test.each<[string, string, string]>([
    [
      'receipt or job has another token',
      "token = 'other'",
      "attempt_token = 'other', state = 'failed', finished_at = 1",
    ],
    ['lease has expired, or cancel was requested', 'lease_until = 1', 'cancel_requested_at = 1'],
  ])('stores nothing if its %s, although its COMMIT was sent', async (_, ofReceipt, ofJob) => {
    const change = `update durable_inbox_message set ${ofReceipt}; update durable_job set ${ofJob}`;

    const trips = await roundTripsOf(kind, em => book(em).then(() => app.sql(change)));

    expect(trips).toEqual(['begin select', 'insert update commit']);
    expect([await app.balances(), await app.notes()]).toEqual([{ a: 100 }, {}]);
  });

  test('shares nothing with a `query_timeout`, which would give up on a COMMIT that is still to come', async () => {
    const trips = await roundTripsOf(kind, book, { driverOptions: { query_timeout: 60_000 } });

    expect(trips).toEqual(['begin', 'select', 'insert', 'update', '', 'commit']);
  });

  describe('beside code that wraps the connection', () => {
    const query = Reflect.get(pg.Client.prototype, 'query') as (...args: unknown[]) => unknown;
    afterEach(() => void Object.assign(pg.Client.prototype, { query }));

    test('commits and rolls back if an agent passes copies of queries on', async () => {
      await warmedUp(kind);
      Object.assign(pg.Client.prototype, {
        query(given: { text?: string }, ...rest: unknown[]) {
          return query.call(this, typeof given === 'object' ? { ...given, text: given.text } : given, ...rest);
        },
      });

      const failed = await app.run(kind, em => em.nativeDelete(Account, 'a').then(() => Promise.reject(declined)));
      const committed = await reset().then(() => app.run(kind, book));

      expect([failed.error, committed]).toEqual([declined, { isCommitted: true }]);
      expect(await app.balances()).toEqual({ a: 101 });
    });

    test.each(['client', 'connection'])(
      'a wrapper of the %s that selects a tenant at BEGIN still does',
      async where => {
        const select = "set local app.tenant = 'acme'";
        const wrapClient = (client: pg.Client) =>
          Object.assign(client, {
            query: (text: unknown, ...rest: unknown[]) =>
              query.call(
                client,
                /^start transaction[^;]*$/.test(String(text)) ? `${String(text)}; ${select}` : text,
                ...rest,
              ),
          });
        const onPoolCreated = (pool: pg.Pool) => void (where === 'client' && pool.on('connect', wrapClient as never));
        await app.configure({ driverOptions: { onPoolCreated } }, orm => {
          const connection = orm.em.getConnection();
          const begin = connection.begin.bind(connection);
          if (where !== 'connection') return;

          connection.begin = async options => {
            const transaction = await begin(options);
            await connection.execute(select, [], 'run', transaction);
            return transaction;
          };
        });
        let tenant: unknown;

        await app.run(
          kind,
          async em => ([tenant] = await em.execute("select current_setting('app.tenant', true) as it")),
        );

        expect(tenant).toEqual({ it: 'acme' });
      },
    );
  });
});

test('a callback that throws before its first statement sends neither BEGIN nor ROLLBACK', async () => {
  expect(await roundTripsOf('a message', () => Promise.reject(declined))).toEqual([]);
});

test('a connection that is cut during the first statement counts a failure of the message', async () => {
  const proxy = await warmedUp('a message');
  const unlock = await app.lock('lock table account');

  const delivery = app.consume(({ em }) => deposit(em));
  await app.untilBlocked();
  proxy.comeBack();

  expect(await delivery.finally(unlock)).toMatchObject({ outcome: 'failed' });
  expect(await app.sql('select failure_count from durable_inbox_message')).toEqual([{ failure_count: 1 }]);
});

describe('after the server has skipped the COMMIT', () => {
  test('a message commits if its outgoing message is stored already, and fails if that differs', async () => {
    await warmedUp('a message');
    const send = (id: string, content: string) =>
      app.consume(({ em, outbox }) => (outbox.add(aMessage({ id: 'out', content })), deposit(em)), { id });
    await send('first', '{}');

    expect(await send('same', '{}')).toMatchObject({ outcome: 'processed' });
    expect(await send('other', '[]')).toMatchObject({ error: expect.any(MessageContractError) });
    expect(await app.balances()).toEqual({ a: 102 });
  });

  test('a job whose row was rewritten succeeds once', async () => {
    const trips = await roundTripsOf('job.transactional()', em =>
      book(em).then(() => app.sql("update durable_job set changed_by = 'operator'")),
    );

    expect(trips).toEqual(['begin select', 'insert update commit']);
    expect([await app.jobStates(), await app.balances()]).toEqual([{ it: 'succeeded' }, { a: 101 }]);
  });
});

test("`job.em` doesn't get the entities of a transaction whose late write fails", async () => {
  await warmedUp('job.transactional()');
  let balance: number | undefined;
  const handler = app.jobs.handler(task, async job => {
    await job.transactional(em => deposit(em, -200)).catch(() => {});
    ({ balance } = await job.em.findOneOrFail(Account, 'a'));
  });

  await app.jobs.submit(task.create({}));
  await app.jobs.executor({ handlers: [handler] }).runUntilIdle();

  expect(balance).toBe(100);
});

test('with `preparedStatements: false`, every statement has its own round trip', async () => {
  const proxy = await app.proxy();
  const jobs = new Jobs<EntityManager>({ orm: app.orm, logger: new Log(), preparedStatements: false });
  const texts: string[] = [];
  proxy.onRequest = data => void (data[0] === 'Q'.charCodeAt(0) && texts.push(data.toString('latin1', 5, 11)));

  await jobs.unitOfWork.consume(aMessage(), 'bank', ({ em }) => book(em));

  expect(texts).toEqual(expect.arrayContaining(['start ', 'select', 'insert', 'update', 'commit']));
});
