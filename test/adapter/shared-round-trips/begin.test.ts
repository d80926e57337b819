// The first statement of the library's transactions behaves as if BEGIN had been sent and answered before it.
import { describe, expect, test } from '@jest/globals';
import { IsolationLevel, SyntaxErrorException, TransactionPropagation } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { CompiledQuery, Kysely, PostgresDialect, type DatabaseConnection } from 'kysely';
import pg from 'pg';
import { Account, Application, declined, deposit, hurriedTask, kinds, Note } from './application.ts';

const app = new Application();
const insert = (id: string) => `insert into account values ('${id}', 0)`;
const ignore = () => {};
const setting = async (em: EntityManager, name: string) =>
  (await em.execute('select current_setting(?, true) as value', [name]))[0]!.value;
const withParameters = (em: EntityManager, sql: string, ...values: unknown[]) =>
  em.getKysely().executeQuery(CompiledQuery.raw(sql, values));

describe.each(kinds)('in %s', kind => {
  describe.each<[string, (em: EntityManager) => Promise<unknown>, object]>([
    ['a plain statement', em => em.execute(insert('b')), { b: 0 }],
    ['a statement with parameters', em => withParameters(em, 'insert into account values ($1, $2)', 'b', 0), { b: 0 }],
    ['parallel statements', em => Promise.all(['b', 'c'].map(id => em.execute(insert(id)))), { b: 0, c: 0 }],
    ['a string of two statements', em => em.execute(`${insert('b')}; ${insert('c')};`), { b: 0, c: 0 }],
    ['a statement with a line comment', em => em.execute(`${insert('b')} -- why`), { b: 0 }],
    ['only a comment', em => em.execute('-- nothing').then(() => em.execute(insert('b'))), { b: 0 }],
    ['an empty string', em => em.execute('').then(() => em.execute(insert('b'))), { b: 0 }],
    ['a savepoint', em => em.transactional(inner => inner.execute(insert('b'))), { b: 0 }],
    ['a stream', em => Array.fromAsync(em.stream(Account)).then(() => em.execute(insert('b'))), { b: 0 }],
  ])('work that begins with %s', (_, work, written) => {
    test('commits', async () => {
      expect(await app.run(kind, work)).toEqual({ isCommitted: true });
      expect(await app.balances()).toEqual({ a: 100, ...written });
    });

    test('rolls back', async () => {
      const ending = await app.run(kind, em => work(em).then(() => Promise.reject(declined)));

      expect(ending).toEqual({ isCommitted: false, error: declined });
      expect(await app.balances()).toEqual({ a: 100 });
    });
  });

  test.each([
    'select 1 as one',
    'select 1 as one where false',
    'select 1 as one; select 2 as two',
    'update account set balance = balance',
    'update account set balance = balance returning id',
    '/* nothing */',
    ';',
    'show transaction_isolation',
  ])('`%s` returns the same as the first statement and as the second', async sql => {
    for (const method of ['all', 'run'] as const) {
      const results: unknown[] = [];
      await app.sql('delete from durable_job; delete from durable_inbox_message');

      await app.run(kind, async em =>
        results.push(await em.execute(sql, [], method), await em.execute(sql, [], method)),
      );

      expect(results).toEqual([results[1], results[1]]);
    }
  });

  test('parallel first statements roll back if the callback throws before they are answered', async () => {
    const ending = await app.run(kind, em =>
      Promise.all([em.execute(insert('b')), em.execute(insert('c')), Promise.reject(declined)]),
    );

    expect(ending).toEqual({ isCommitted: false, error: declined });
    expect(await app.balances()).toEqual({ a: 100 });
  });

  test.each(['selec', "select 'unterminated", 'select 1 / 0'])(
    'after the first statement `%s` fails, a write is refused instead of autocommitted',
    async sql => {
      let refusal: unknown;

      const { isCommitted } = await app.run(kind, async em => {
        await em.execute(sql).catch(ignore);
        refusal = await em.execute(insert('b')).catch((error: unknown) => error);
      });

      expect(isCommitted).toBe(false);
      expect(refusal).toMatchObject({ code: '25P02' });
      expect(await app.balances()).toEqual({ a: 100 });
    },
  );

  test.each([
    ['select 1 frm account', { name: SyntaxErrorException.name, code: '42601', position: '14' }],
    ['select missing from account', { code: '42703', position: '8' }],
  ])('the error of the first statement `%s` has its position in that statement', async (sql, expected) => {
    expect((await app.run(kind, em => em.execute(sql))).error).toMatchObject(expected);
  });

  test.each<[string, (em: EntityManager) => Promise<unknown>]>([
    ['throws', em => em.execute(insert('b')).then(() => Promise.reject(declined))],
    ['has a syntax error', em => em.execute('selec')],
  ])('a first savepoint that %s rolls back alone', async (_, work) => {
    const ending = await app.run(kind, async em => {
      await em.transactional(work).catch(ignore);
      await deposit(em);
    });

    expect(ending).toEqual({ isCommitted: true });
    expect(await app.balances()).toEqual({ a: 101 });
  });

  test.each([
    ['set transaction isolation level serializable', 'transaction_isolation', 'serializable'],
    ["set local lock_timeout = '7s'", 'lock_timeout', '7s'],
  ])('a first `%s` applies to the transaction, and ends with it', async (sql, name, value) => {
    let inside: unknown;

    const ending = await app.run(kind, async em => {
      await em.execute(sql);
      inside = await setting(em, name);
      await deposit(em);
    });

    expect([ending, inside]).toEqual([{ isCommitted: true }, value]);
    expect(await setting(app.orm.em.fork(), name)).not.toBe(value);
  });

  test('a first `set transaction read only` refuses the final flush', async () => {
    const ending = await app.run(kind, em => em.execute('set transaction read only').then(() => deposit(em)));

    expect(ending).toMatchObject({ isCommitted: false, error: { code: '25006' } });
    expect(await app.balances()).toEqual({ a: 100 });
  });

  test('placeholders, quotes and statements in data are stored unchanged', async () => {
    const text = String.raw`? ?? \? $1 $$ $& :name '; commit; -- \ é 💶`;

    await app.run(kind, async em => {
      await em.insert(Note, { id: 'first', text });
      em.create(Note, { id: 'flushed', text });
    });

    expect(await app.notes()).toEqual({ first: text, flushed: text });
  });

  test("the transaction is READ COMMITTED, whatever the session's default", async () => {
    await app.configure({ driverOptions: { options: '-c default_transaction_isolation=serializable' } });
    let level: unknown;

    await app.run(kind, async em => (level = await setting(em, 'transaction_isolation')));

    expect(level).toBe('read committed');
  });

  test("the application's own transaction inside it keeps its `isolationLevel` and `readOnly`", async () => {
    let settings: unknown;

    await app.run(kind, async () => {
      settings = await app.orm.em
        .fork({ disableContextResolution: true })
        .transactional(
          async em => [await setting(em, 'transaction_isolation'), await setting(em, 'transaction_read_only')],
          {
            isolationLevel: IsolationLevel.SERIALIZABLE,
            readOnly: true,
            propagation: TransactionPropagation.REQUIRES_NEW,
          },
        );
    });

    expect(settings).toEqual(['serializable', 'on']);
  });

  test('`onCreateConnection` has run once on its connection, even if that is new', async () => {
    const mark = CompiledQuery.raw(
      "select set_config('app.mark', concat(current_setting('app.mark', true), 'x'), false)",
    );
    await app.configure({
      onCreateConnection: async connection => void (await (connection as DatabaseConnection).executeQuery(mark)),
      driverOptions: { maxUses: 1 },
    });
    let seen: unknown;

    await app.run(kind, async em => (seen = await setting(em, 'app.mark')));

    expect(seen).toBe('x');
  });

  test('`onReserveConnection` runs for the transaction itself, not only for earlier users of its connection', async () => {
    let reservations = 0;
    const mark = () => CompiledQuery.raw(`set app.mark = '${++reservations}'`);
    await app.configure({
      onReserveConnection: async connection => void (await (connection as DatabaseConnection).executeQuery(mark())),
      driverOptions: { maxUses: 1 },
    });
    let seen: unknown;

    await app.run(kind, async em => (seen = await setting(em, 'app.mark')));

    expect(seen).toMatch(/^\d+$/);
  });

  test.each<[string, (dialect: PostgresDialect) => object]>([
    ['dialect', dialect => dialect],
    ['instance', dialect => new Kysely({ dialect })],
  ])("it runs on the pool of the application's own Kysely %s", async (_, driverOptions) => {
    const pool = new pg.Pool({ connectionString: app.url, application_name: 'own pool' });
    await app.configure({ driverOptions: driverOptions(new PostgresDialect({ pool })) });
    let name: unknown;

    const ending = await app.run(kind, async em => {
      name = await setting(em, 'application_name');
      await deposit(em);
    });

    expect([ending, name]).toEqual([{ isCommitted: true }, 'own pool']);
    expect(await app.balances()).toEqual({ a: 101 });
  });
});

describe('a lost connection', () => {
  const failureCounts = () => app.sql("select failure_count from durable_inbox_message where message_id = 'it'");

  test('that died in the pool counts no failure of the message', async () => {
    const proxy = await app.proxy();
    await app.consume(ignore, { id: 'earlier' });
    let cuts = 0;
    proxy.onRequest = data => {
      if (/begin|start transaction/i.test(data.toString()) && cuts++ === 0) proxy.comeBack();
    };
    const deliver = () => app.consume(({ em }) => deposit(em));

    // A delivery may reject when it can't begin, and the broker then repeats it.
    const { outcome } = await deliver().catch(deliver);

    expect([outcome, cuts]).toEqual(['processed', 2]);
    expect(await app.balances()).toEqual({ a: 101 });
    expect(await failureCounts()).toEqual([{ failure_count: 0 }]);
  });

  test('that the first statement itself ends counts one failure', async () => {
    const { outcome } = await app.consume(({ em }) => em.execute('select pg_terminate_backend(pg_backend_pid())'));

    expect(outcome).toBe('failed');
    expect(await failureCounts()).toEqual([{ failure_count: 1 }]);
  });
});

test("a job's timeout cancels its first statement", async () => {
  await app.lock('select from account for update');

  await app.run('job.transactional()', em => em.nativeUpdate(Account, 'a', { balance: 0 }), hurriedTask);

  expect(await app.jobStates()).toEqual({ it: 'failed' });
  await app.untilUnblocked();
});
