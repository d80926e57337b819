// Nested transactions that wait for the branch that waits for them.
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { LockMode, type EntityManager } from '@mikro-orm/core';
import { setImmediate } from 'node:timers/promises';
import { SavepointConflictError } from '../../src/index.ts';
import { gate } from '../unit-of-work/world.ts';
import { drivers } from '../support/orm.ts';
import { Account, declined, decorators, Entry, nothing, useBank, type Work } from './own-transactions.ts';

const bank = useBank('sqlite');
const insert: Work = em => em.insert(Entry, { id: 'outer' });

beforeEach(
  () => void jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance', 'hrtime'] }),
);
afterEach(() => void jest.useRealTimers());

/** Lets time pass whenever nothing else happens. Returns the transaction's error, if any. */
async function errorOf(work: Work): Promise<unknown> {
  let ended: { error?: unknown } | undefined;
  bank
    .fork()
    .transactional(work)
    .then(
      () => (ended = {}),
      (error: unknown) => (ended = { error }),
    );
  for (let turn = 1; ended === undefined; turn++) {
    await setImmediate();
    if (turn % 50 === 0) jest.advanceTimersByTime(5000);
  }

  return ended.error;
}

function awaitedBySavepoint(em: EntityManager, work: Work, fails: boolean): Promise<unknown> {
  const opened = gate();
  const done = opened.promise.then(() => work(em));

  return em.transactional(() => (opened.resolve(), done.then(() => fails && Promise.reject(declined)))).catch(nothing);
}

const branches: Array<[string, Work]> = [
  ['write', insert],
  ['nested transaction', em => em.transactional(insert)],
];

test.each(branches)('a %s that a savepoint awaits goes ahead, and commits with it', async (_, work) => {
  expect(await errorOf(em => awaitedBySavepoint(em, work, false))).toBeUndefined();
  expect(await bank.entries()).toEqual(['outer']);
});

test.each(branches)('the commit fails if a rollback has undone such a %s', async (_, work) => {
  expect(await errorOf(em => awaitedBySavepoint(em, work, true))).toBeInstanceOf(SavepointConflictError);
  expect(await bank.entries()).toEqual([]);
});

test('a nested transaction that waits for the commit fails it', async () => {
  const committed = gate();
  let nested!: Promise<unknown>;
  const error = await errorOf(async em => {
    nested = em.transactional(inner => insert(inner).then(() => committed.promise));
  });
  committed.resolve();

  await expect(nested).rejects.toThrow();
  expect([error, await bank.entries()]).toEqual([expect.any(SavepointConflictError), []]);
});

if (drivers.includes('postgresql')) {
  describe('on postgresql', () => {
    const server = useBank('postgresql');

    const note: Work = em => em.nativeUpdate(Account, 'a', { failures: 1 });
    const lockAndNote: Work = em =>
      em.findOne(Account, 'a', { lockMode: LockMode.PESSIMISTIC_WRITE }).then(() => note(em));

    test.each<[string, Work]>([
      ['write', note],
      ['transaction', em => em.transactional(lockAndNote)],
    ])("a fork's %s that waits for a decorated method's lock rolls the transaction back", async (_, work) => {
      const send = server.method(async em => {
        await em.nativeUpdate(Account, 'a', { balance: 0 });
        await work(em.fork());
      }, decorators.CreateRequestContext());
      const ended = server.host.jobs.unitOfWork.execute(send).catch((error: unknown) => error);
      const waiting = 'select 1 from pg_stat_activity where datname = current_database() and wait_event_type = ?';
      while ((await server.fork().execute(waiting, ['Lock'])).length === 0) await setImmediate();
      jest.advanceTimersByTime(30_000);

      expect(await ended).toMatchObject({
        code: 'PERMANENT',
        message: expect.stringContaining('has locked'),
      });
      expect(await server.account()).toMatchObject({ balance: 100, failures: 1 });
    });
  });
}
