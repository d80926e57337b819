// The final flush of the library's transactions behaves as if each write had been sent and answered in its turn.
import { describe, expect, test } from '@jest/globals';
import {
  CheckConstraintViolationException,
  DefaultLogger,
  NotNullConstraintViolationException,
  OptimisticLockError,
  UniqueConstraintViolationException,
  wrap,
  type EventSubscriber,
  type LogContext,
  type LoggerOptions,
} from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { Account, Application, Contract, deposit, Hooked, hurriedTask, kinds, Note, Ticket } from './application.ts';

const app = new Application();

/** Leaves an insert and then an update to the final flush. The update fails if the amount is below -100. */
async function book(em: EntityManager, amount: number): Promise<{ account: Account; note: Note }> {
  return { account: await deposit(em, amount), note: em.create(Note, { id: 'n', text: 'booked' }) };
}

describe.each(kinds)('in %s', kind => {
  test('inserts, updates and deletes commit together', async () => {
    await app.sql("insert into note values ('old', '')");

    const ending = await app.run(kind, async em => {
      await book(em, 1);
      em.remove(em.getReference(Note, 'old'));
    });

    expect(ending).toEqual({ isCommitted: true });
    expect([await app.balances(), await app.notes()]).toEqual([{ a: 101 }, { n: 'booked' }]);
  });

  test.each([
    [UniqueConstraintViolationException, { id: 'a', balance: 0 }, { code: '23505', constraint: 'account_pkey' }],
    [CheckConstraintViolationException, { id: 'b', balance: -1 }, { code: '23514', constraint: 'account_covered' }],
    [NotNullConstraintViolationException, { id: 'b', balance: null }, { code: '23502', column: 'balance' }],
  ])('a refused write throws %p with its fields, and stores nothing', async (type, account, fields) => {
    await app.configure({ validateRequired: false });

    const { isCommitted, error } = await app.run(kind, em => {
      em.create(Note, { id: 'n', text: '' });
      em.create(Account, account as Account);
    });

    expect(isCommitted).toBe(false);
    expect(error).toBeInstanceOf(type);
    expect(error).toMatchObject({ ...fields, table: 'account' });
    expect([await app.balances(), await app.notes()]).toEqual([{ a: 100 }, {}]);
  });

  test('a failed concurrency check throws `OptimisticLockError`', async () => {
    await app.sql("insert into contract values ('c', 'draft')");

    const ending = await app.run(kind, async em => {
      (await em.findOneOrFail(Contract, 'c')).text = 'mine';
      await deposit(em);
      await app.sql("update contract set text = 'theirs'");
    });

    expect(ending).toEqual({ isCommitted: false, error: expect.any(OptimisticLockError) });
    expect(await app.balances()).toEqual({ a: 100 });
  });

  test('an update of a row that was deleted meanwhile changes nothing, and the rest commits', async () => {
    const ending = await app.run(kind, em => book(em, 1).then(() => app.sql('delete from account')));

    expect(ending).toEqual({ isCommitted: true });
    expect([await app.balances(), await app.notes()]).toEqual([{}, { n: 'booked' }]);
  });

  test('a new entity gets the values that the database generates', async () => {
    let ticket: Ticket | undefined;

    await app.run(kind, em => book(em, 1).then(() => (ticket = em.create(Ticket, { id: 't' }))));

    expect([ticket?.number, await app.balances()]).toEqual([42, { a: 101 }]);
  });

  test('entities whose write failed can be saved by another EntityManager', async () => {
    let account!: Account;
    await app.run(kind, em => (account = em.create(Account, { id: 'b', balance: -1 })));
    const isManaged = wrap(account, true).__managed;

    account.balance = 1;
    await app.orm.em.fork().persist(account).flush();

    expect([isManaged ?? false, await app.balances()]).toEqual([false, { a: 100, b: 1 }]);
  });

  test('an entity whose update failed keeps its last stored values as its snapshot', async () => {
    let account!: Account;

    await app.run(kind, async em => (account = await deposit(em, -101)));

    expect([account.balance, wrap(account, true).__originalEntityData]).toEqual([-1, { id: 'a', balance: 100 }]);
  });

  test.each([
    ['run after a write', 1, ['afterCreate', 'afterUpdate']],
    ["don't run after a failed write", -1, []],
  ])('entity hooks %s', async (_, balance, expected) => {
    await app.sql("insert into hooked values ('old', 0)");
    const calls: string[] = [];

    await app.run(kind, async em => {
      Object.assign(await em.findOneOrFail(Hooked, 'old'), { balance, calls });
      Object.assign(em.create(Hooked, { id: 'new', balance }), { calls });
    });

    expect(calls).toEqual(expected);
  });

  describe.each(['the ORM', 'the callback'])('a subscriber of %s', owner => {
    // Each event has a run of its own, because a subscriber of one event may change when the others are dispatched.
    test.each([
      ['afterCreate', 1, 1],
      ['afterUpdate', 1, 0],
      ['afterFlush', 1, 0],
      ['beforeTransactionCommit', 1, 0],
      ['afterTransactionCommit', 1, 0],
      ['beforeTransactionRollback', 0, 1],
      ['afterTransactionRollback', 0, 1],
    ])('gets `%s` %i times if the update succeeds, and %i times if it fails', async (event, ...expected) => {
      let own: EntityManager | undefined;
      let count = 0;
      const subscriber: EventSubscriber = { [event]: ({ em }: { em: unknown }) => void (em === own && count++) };
      if (owner === 'the ORM') await app.configure({ subscribers: [subscriber] });
      const counts: number[] = [];

      for (const amount of [1, -200]) {
        await app.sql('delete from durable_job; delete from durable_inbox_message; delete from note');
        count = 0;
        await app.run(kind, async em => {
          own = em;
          if (owner === 'the callback') em.getEventManager().registerSubscriber(subscriber);
          await book(em, amount);
        });
        counts.push(count);
      }

      expect(counts).toEqual(expected);
    });
  });

  describe('the query log', () => {
    const committed = ['begin', 'select account', 'insert note', 'update account', 'commit'];
    const failed = ['begin', 'select account', 'insert note', 'update account failed', 'rollback'];
    let entries: string[];

    /** Records the application's statements and the transaction's boundaries, as a verb and a table. */
    function record(query: string, hasFailed = false): void {
      const [, boundary] = /\b(begin|start|commit|rollback)\b/.exec(query) ?? [];
      const [, verb, table] = /\b(select|insert|update)\b.*?"(account|note)"/.exec(query) ?? [];
      if (verb) entries.push(`${verb} ${table}${hasFailed ? ' failed' : ''}`);
      else if (boundary) entries.push(boundary.replace('start', 'begin'));
    }

    function recorder(
      options: LoggerOptions,
      onQuery = ({ query, level }: LogContext) => record(query!, level === 'error'),
    ) {
      return Object.assign(new DefaultLogger(options), { logQuery: onQuery });
    }

    async function logOf(amount: number): Promise<string[]> {
      await app.sql('delete from durable_job; delete from durable_inbox_message; delete from note');
      entries = [];
      await app.run(kind, em => book(em, amount));

      // The executor's own transactions surround that of the job.
      const first = entries.indexOf('select account');
      const last = entries.findIndex((entry, index) => index > first && /commit|rollback/.test(entry));
      return entries.slice(Math.max(first - 1, 0), last < 0 ? undefined : last + 1);
    }

    test.each([
      ['`loggerFactory`', { loggerFactory: recorder }],
      ['the slow query log', { slowQueryThreshold: 0, slowQueryLoggerFactory: recorder }],
    ])('of %s has each statement in order, and a failed write as failed', async (_, options) => {
      entries = [];
      await app.configure(options);

      expect([await logOf(1), await logOf(-200)]).toEqual([committed, failed]);
    });

    test('of `debug` has each statement in order, and affected rows only for a write that succeeded', async () => {
      entries = [];
      await app.configure({ debug: true, colors: false, logger: line => record(line, !/1 (row|result)/.test(line)) });

      expect([await logOf(1), await logOf(-200)]).toEqual([committed, failed]);
    });

    test('has the number of rows that an update has affected', async () => {
      const counts: unknown[] = [];
      const onQuery = ({ query, affected }: LogContext) =>
        void (/^update "account"/.test(query!) && counts.push(affected));
      await app.configure({ loggerFactory: options => recorder(options, onQuery) });

      await app.run(kind, em => deposit(em).then(() => app.sql('delete from account')));

      expect(counts).toEqual([0]);
    });

    test('`onQuery` sees each statement once, and its result is what runs', async () => {
      entries = [];
      await app.configure({
        onQuery: sql => (record(sql), `${sql.replace('"balance" = ?', '"balance" = 2 * ?')} -- tag`),
      });

      expect(await logOf(1)).toEqual(['select account', 'insert note', 'update account']);
      expect(await app.balances()).toEqual({ a: 202 });
    });
  });
});

describe('a blocked write of job.transactional()', () => {
  test('is cancelled by the timeout, and never commits', async () => {
    const unlock = await app.lock('select from account for update');

    await app.run('job.transactional()', deposit, hurriedTask);
    await app.untilUnblocked();
    await unlock();

    expect([await app.jobStates(), await app.balances()]).toEqual([{ it: 'failed' }, { a: 100 }]);
  });

  test('is rolled back by a cancel request that arrives meanwhile', async () => {
    const unlock = await app.lock('select from account for update');

    const ending = app.run('job.transactional()', deposit);
    await app.untilBlocked();
    await app.sql('update durable_job set cancel_requested_at = 1');
    await unlock();
    await ending;

    expect([await app.jobStates(), await app.balances()]).toEqual([{ it: 'cancelled' }, { a: 100 }]);
  });
});
