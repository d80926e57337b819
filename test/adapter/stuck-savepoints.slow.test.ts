// Nested transactions that wait for the branch that waits for them. Each test takes the library's patience in real time.
import { expect, test } from '@jest/globals';
import { SavepointConflictError } from '../../src/index.ts';
import { gate } from '../unit-of-work/world.ts';
import { declined, Entry, nothing, useBank } from './own-transactions.ts';

const bank = useBank('sqlite');

test.each([
  ['commits if it is released', false, { ending: 'committed' }, ['outer']],
  ['fails the job if it rolls back', true, { ending: 'refused', error: expect.any(SavepointConflictError) }, []],
])('a write that a savepoint awaits goes ahead, and %s', async (_, fails, expected, entries) => {
  const ending = await bank.run('job.transactional()', em => {
    const opened = gate();
    const written = opened.promise.then(() => em.insert(Entry, { id: 'outer' }));

    return em
      .transactional(() => (opened.resolve(), written.then(() => fails && Promise.reject(declined))))
      .catch(nothing);
  });

  expect([ending, await bank.entries()]).toEqual([expected, entries]);
});

test('a nested transaction that waits for the commit fails it permanently', async () => {
  const committed = gate();
  let nested!: Promise<unknown>;
  const { ending, error } = await bank.run('a message', async em => {
    nested = em.transactional(inner => inner.insert(Entry, { id: 'half' }).then(() => committed.promise));
  });
  committed.resolve();

  await expect(nested).rejects.toThrow();
  expect([ending, error, await bank.entries()]).toEqual(['refused', expect.any(SavepointConflictError), []]);
});
