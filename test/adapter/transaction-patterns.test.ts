// Runs code that never calls the library on a plain ORM, and on one that was passed to `new Jobs()`. Each difference is
// listed in docs/orm-patches.md. Those after a MySQL deadlock or lock timeout are in test/mysql/aborted-transactions.test.ts.
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { IsolationLevel, RequestContext, TransactionPropagation as Propagation } from '@mikro-orm/core';
import type { EventSubscriber, TransactionOptions } from '@mikro-orm/core';
import type * as Decorators from '@mikro-orm/decorators/legacy';
import type { EntityManager } from '@mikro-orm/postgresql';
import { jobEntities, Jobs } from '../../src/index.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, mikroOrmMajor, openOrm, type TestOrm } from '../support/orm.ts';
import { orderIds } from './staging/host.ts';
import { anOrder, Order, orderSchema } from './staging/order.ts';

type Step = (em: EntityManager) => unknown;

const { Transactional } = (await import(
  mikroOrmMajor === 6 ? '@mikro-orm/core' : '@mikro-orm/decorators/legacy'
)) as typeof Decorators;

const series =
  (...steps: Step[]) =>
  async (em: EntityManager) => {
    for (const step of steps) await step(em);
  };
const txWith =
  (options: TransactionOptions, ...steps: Step[]): Step =>
  em =>
    em.transactional(series(...steps), { ...options });
const tx = (...steps: Step[]) => txWith({}, ...steps);
const propagating = (propagation: Propagation, ...steps: Step[]) => txWith({ propagation }, ...steps);
const caught =
  (step: Step): Step =>
  em =>
    Promise.allSettled([step(em)]);
const insert =
  (id: string): Step =>
  em =>
    em.insert(Order, { id });
const persist =
  (id: string): Step =>
  em =>
    em.persist(anOrder(id));
const [a, b, c] = [insert('a'), insert('b'), insert('c')];
const begin: Step = em => em.begin();
const commit: Step = em => em.commit();
const rollback: Step = em => em.rollback();
const flush: Step = em => em.flush();
const fail: Step = () => Promise.reject(new Error('declined'));

/** Runs `step` at the first event of that name. */
function once(event: keyof EventSubscriber, step: Step): Step {
  return em => {
    const due = [step];
    em.getEventManager().registerSubscriber({ [event]: (args: { em: EntityManager }) => due.pop()?.(args.em) });
  };
}

function decorated(...steps: Step[]): Step {
  return em => {
    const descriptor = { value: async () => series(...steps)(em.getContext()) };
    Transactional()({}, 'method', descriptor);
    return descriptor.value.call({ em });
  };
}

function inManualSavepoint(...steps: Step[]): Step {
  return em => series(fork => fork.begin({ ctx: em.getTransactionContext() }), ...steps)(em.fork());
}

/** Runs `step` with the EntityManager of a nested transaction that has ended with `end`. */
function afterNested(end: Step, step: Step): Step {
  return async em => {
    let nested = em;
    await caught(tx(inner => (nested = inner), end))(em);
    await step(nested);
  };
}

/** The name, the program, and the rows that it leaves, unless they depend on the database or on MikroORM's version. */
type Pattern = [name: string, program: Step, rows: string | null];

const patterns: Pattern[] = [
  ['a commit', tx(a, persist('b')), 'ab'],
  ['a thrown error', tx(a, fail), ''],
  ['an isolation level', txWith({ isolationLevel: IsolationLevel.SERIALIZABLE }, a), 'a'],
  ['a write in a read-only transaction', series(caught(txWith({ readOnly: true }, a)), tx(b)), null],
  ['parallel statements', tx(em => Promise.all([a(em), b(em)])), 'ab'],
  ['three levels', tx(a, tx(b, tx(persist('c')))), 'abc'],
  ['a caught error of a savepoint', tx(a, caught(tx(b, fail)), tx(c)), 'ac'],
  ['an uncaught error of a savepoint', tx(a, tx(b, fail)), ''],
  ['an error after a savepoint', tx(tx(a), fail), ''],
  ['a caught duplicate key', tx(a, caught(a), b), null],
  ['a caught duplicate key before the commit', tx(a, caught(a)), null],
  ['a caught duplicate key of a savepoint', tx(a, caught(tx(a)), b), 'ab'],
  ['a caught error of a flush', series(a, persist('a'), caught(flush), em => em.clear(), tx(b)), 'ab'],
  ['a write through a released savepoint', tx(afterNested(a, b)), null],
  [
    'a select through a rolled-back savepoint',
    tx(
      a,
      afterNested(fail, em => em.count(Order)),
    ),
    null,
  ],
  ['rollback() in transactional()', tx(a, rollback), ''],
  ['rollback() in a savepoint', tx(a, tx(b, rollback), tx(c)), 'ac'],
  ['rollback() at the third level', tx(a, tx(b, tx(c, rollback))), 'ab'],
  ['rollback() at two levels', tx(a, tx(b, tx(c, rollback), rollback)), 'a'],
  ['rollback() and an error in a savepoint', tx(a, caught(tx(b, rollback, fail)), c), 'ac'],
  ['rollback() after a duplicate key in a savepoint', tx(a, tx(caught(a), rollback), b), 'ab'],
  ['commit() in transactional()', tx(a, commit), 'a'],
  ['commit() in a savepoint', tx(a, tx(b, commit)), null],
  ['begin(), rollback() and commit()', series(begin, a, rollback, begin, persist('b'), commit), 'b'],
  ['savepoints after begin()', series(begin, tx(a), tx(b, rollback), commit), 'a'],
  ['savepoints from begin()', tx(inManualSavepoint(a, rollback), inManualSavepoint(b, commit)), 'b'],
  [
    'a savepoint in SQL',
    tx(
      em => em.execute('savepoint own'),
      a,
      em => em.execute('rollback to savepoint own'),
      b,
    ),
    'b',
  ],
  ['a fork that keeps the transaction', tx(em => a(em.fork({ keepTransactionContext: true })), fail), ''],
  ['ignoreNestedTransactions', txWith({ ignoreNestedTransactions: true }, caught(tx(a, fail))), 'a'],
  ['REQUIRED', tx(a, caught(propagating(Propagation.REQUIRED, b, fail))), null],
  ['MANDATORY', series(tx(propagating(Propagation.MANDATORY, a)), propagating(Propagation.MANDATORY, b)), 'a'],
  ['SUPPORTS', propagating(Propagation.SUPPORTS, a, fail), 'a'],
  ['NEVER', tx(a, propagating(Propagation.NEVER, b)), ''],
  ['@Transactional() in a request', em => RequestContext.create(em, () => decorated(persist('a'))(em)), 'a'],
  ['a caught error of a nested @Transactional()', decorated(a, caught(decorated(b, fail))), null],
  ['a subscriber that writes before the commit', series(once('beforeTransactionCommit', b), tx(a)), 'ab'],
  ['a subscriber that fails before the commit', series(once('beforeTransactionCommit', fail), tx(a)), ''],
  ['a subscriber that fails after the commit', series(once('afterTransactionCommit', fail), tx(a)), 'a'],
  ['a subscriber that writes before the rollback', series(once('beforeTransactionRollback', b), tx(a, fail)), ''],
];

const withTwoConnections: Pattern[] = [
  ['REQUIRES_NEW', tx(a, propagating(Propagation.REQUIRES_NEW, b), fail), 'b'],
  ['NOT_SUPPORTED', tx(a, propagating(Propagation.NOT_SUPPORTED, b), fail), null],
];

/** Statements through a rolled-back savepoint, and the rows that plain MikroORM 7 leaves. */
const refusedOn7: Pattern[] = [
  ['a write', tx(a, afterNested(fail, b)), 'ab'],
  [
    'a read that begins with `with`',
    tx(
      a,
      afterNested(fail, em => em.execute('with t as (select 1) select * from t')),
    ),
    'a',
  ],
  ['a nested transaction', tx(a, afterNested(fail, tx(b))), 'ab'],
  ["a subscriber's write", series(once('afterTransactionRollback', b), tx(a, tx(rollback))), 'ab'],
];

async function observe(orm: TestOrm, program: Step) {
  await orm.em.fork().nativeDelete(Order, {});
  const em = orm.em.fork({ cloneEventManager: true, useContext: true });
  const events: string[] = [];
  for (const end of ['Start', 'Commit', 'Rollback']) {
    for (const event of [`beforeTransaction${end}`, `afterTransaction${end}`]) {
      em.getEventManager().registerSubscriber({ [event]: () => events.push(event) });
    }
  }

  // Errors have the numbers of connections and of knex's savepoints.
  const error = await series(program)(em).catch(({ message }: Error) => message.replaceAll(/\d+/g, '#'));

  return { error, events, rows: (await orderIds({ orm })).join('') };
}

forEachDriver(driver => {
  let plain: TestOrm;
  let withJobs: TestOrm;

  beforeAll(async () => {
    const logger = () => {};
    plain = await createOrm(driver, [orderSchema], { file: true, logger });
    withJobs = await openOrm(driver, [orderSchema, ...jobEntities], { dbName: dbNameOf(plain), logger });
    // The library's first transaction adds the patches of the pool.
    await new Jobs({ orm: withJobs }).unitOfWork.execute(async () => {});
  });
  afterAll(() => dropOrm(plain));

  test.each([...patterns, ...(driver === 'sqlite' ? [] : withTwoConnections)])(
    '%s has the same rows, error and events as without the library',
    async (_, program, rows) => {
      const expected = await observe(plain, program);

      expect(await observe(withJobs, program)).toEqual(expected);
      expect(expected.rows).toEqual(rows ?? expect.any(String));
    },
  );

  test.each(refusedOn7)('%s through a rolled-back savepoint differs only with MikroORM 7', async (_, program, rows) => {
    const outcomes = [await observe(plain, program), await observe(withJobs, program)];

    if (mikroOrmMajor === 6) {
      expect(outcomes[1]).toEqual(outcomes[0]);
    } else {
      const refusal = expect.stringContaining('It was rolled back');
      expect(outcomes).toMatchObject([
        { error: undefined, rows },
        { error: refusal, rows: '' },
      ]);
    }
  });
});
