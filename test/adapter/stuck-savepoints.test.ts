// Nested transactions that wait for the branch that waits for them.
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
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

test('a timer that has inherited a rolled-back transaction can call a decorated method a minute later', async () => {
  const tick = gate();
  let late!: Promise<unknown>;
  const call = bank.method(insert, decorators.CreateRequestContext());
  await bank.host.jobs.unitOfWork
    .execute(() => ((late = tick.promise.then(call)), Promise.reject(declined)))
    .catch(nothing);
  const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 61_000);
  tick.resolve();
  await late.finally(() => now.mockRestore());

  expect(await bank.entries()).toEqual(['outer']);
});

if (drivers.includes('postgresql')) {
  describe('on postgresql', () => {
    const server = useBank('postgresql');

    test("a fork's write that waits for a decorated method's lock rolls the transaction back", async () => {
      const blocked = gate();
      const send = server.method(async em => {
        await em.nativeUpdate(Account, 'a', { balance: 0 });
        const noted = em.fork().nativeUpdate(Account, 'a', { failures: 1 });
        blocked.resolve();
        await noted;
      }, decorators.CreateRequestContext());
      const ended = server.host.jobs.unitOfWork.execute(send).catch((error: unknown) => error);
      await blocked.promise;
      await setImmediate();
      jest.advanceTimersByTime(30_000);

      expect(await ended).toMatchObject({
        cause: { code: 'PERMANENT', message: expect.stringContaining('has locked') },
      });
      expect(await server.account()).toMatchObject({ balance: 100, failures: 1 });
    });
  });
}
