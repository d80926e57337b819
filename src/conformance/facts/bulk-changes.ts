import { assert } from '../assert.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { jobStates } from '../../core/job/states.ts';
import { aJobIn, jobOf, settled, started, startOf, statesOf, submitted } from '../arrange.ts';
import { failed, keyOf } from '../builders.ts';
import { fact, group, type FactContext } from '../fact.ts';
import type { Handle } from '../harness.ts';

type Store = Handle['store'];
type RequeueResult = Awaited<ReturnType<Store['retry']>>;

const options = { actor: 'ann' };
const cancel = { ...options, reason: 'too many' };
const unknownKey: JobKey = { scope: '', id: 'nobody' };

/** Each single-job call with its bulk variant. */
const calls = {
  cancel: {
    one: (store: Store, key: JobKey) => store.cancel(key, cancel),
    many: (store: Store, keys: readonly JobKey[]) => store.cancelAll(keys, cancel),
  },
  retry: {
    one: async (store: Store, key: JobKey) => requeuedState(await store.retry(key, options)),
    many: (store: Store, keys: readonly JobKey[]) => store.retryAll(keys, options),
  },
  resurrection: {
    one: async (store: Store, key: JobKey) => requeuedState(await store.resurrect(key, options)),
    many: (store: Store, keys: readonly JobKey[]) => store.resurrectAll(keys, options),
  },
};
const names = Object.keys(calls) as Array<keyof typeof calls>;

export const bulkChanges = group('Changing many at once', [
  names.map(name =>
    fact(`a ${name} of many does to each what it does to one`, async on => {
      const [alone, together] = [await oneOfEachKind(on), await oneOfEachKind(on)];
      on.clock.advance(5000);

      const answers = await calls[name].many(on.store, together);

      assert.deepEqual(answers, await mapInOrder(alone, key => calls[name].one(on.store, key)));
      assert.deepEqual(await snapshotsOf(on, together), await snapshotsOf(on, alone));
    }),
  ),

  fact('what waits for jobs that are cancelled together is cancelled with them', async on => {
    const parents = [await submitted(on), await submitted(on)];
    const child = await submitted(on, { after: parents });
    const grandchild = await submitted(on, { after: [child] });

    await calls.cancel.many(on.store, parents.map(keyOf));

    assert.deepEqual(await statesOf(on, [child, grandchild]), ['cancelled', 'cancelled']);
  }),

  (['retry', 'resurrection'] as const).map(name =>
    fact(`a ${name} of many brings a workflow back whole, whatever their order`, async on => {
      const first = await submitted(on);
      const second = await submitted(on, { after: [first] });
      const third = await submitted(on, { after: [second] });
      await settled(on, failed(await startOf(on, first)));

      const answers = await calls[name].many(on.store, [third, first, second].map(keyOf));

      assert.deepEqual(answers, ['awaiting', 'queued', 'awaiting']);
      assert.deepEqual(await statesOf(on, [first, second, third]), ['queued', 'awaiting', 'awaiting']);
    }),
  ),

  names.map(name =>
    fact(`a ${name} of none does nothing`, async on => {
      assert.deepEqual(await calls[name].many(on.store, []), []);
    }),
  ),

  fact('two that cancel the same jobs in opposite orders both get through', { needs: ['severalHandles'] }, async on => {
    const keys = await mapInOrder(Array(30).fill(unknownKey) as JobKey[], async () => keyOf(await submitted(on)));
    const [one, other] = await on.handles(2);

    const answers = await Promise.all([
      calls.cancel.many(one!.store, keys),
      calls.cancel.many(other!.store, [...keys].reverse()),
    ]);

    assert.ok(answers.flat().every(answer => answer === 'cancelled'));
  }),
]);

/**
 * Creates a job in each state, plus a running job with a cancel request, a job without attempts left, a job whose
 * parent has failed, and the key of a nonexistent job.
 */
async function oneOfEachKind(on: FactContext): Promise<JobKey[]> {
  const keys = await mapInOrder(jobStates, state => aJobIn(on, state));
  const running = await started(on);
  await on.store.cancel(keyOf(running), {});
  const spent = await aJobIn(on, 'failed', { maxAttempts: 1 });
  const child = await submitted(on, { after: [spent] });

  return [...keys, keyOf(running), spent, keyOf(child), unknownKey];
}

function requeuedState(answer: RequeueResult): 'queued' | 'awaiting' | null {
  return answer === 'queued' || answer === 'awaiting' ? answer : null;
}

/** The snapshots and attempts of the existing jobs, without the fields that differ between any two jobs. */
async function snapshotsOf(on: FactContext, keys: readonly JobKey[]): Promise<unknown[]> {
  return mapInOrder(keys.slice(0, -1), async key => {
    const attempts = await on.store.attempts(key);
    return {
      job: { ...(await jobOf(on, key)), id: null, idempotencyKey: null, createdAt: null },
      attempts: attempts.map(attempt => ({ ...attempt, id: null })),
    };
  });
}

async function mapInOrder<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const item of items) results.push(await call(item));
  return results;
}
