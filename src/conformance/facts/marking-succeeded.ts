import { assert } from '../assert.ts';
import { aParentAndChild, aJobIn, assertUnchanged, jobOf, settled, started, stateOf } from '../arrange.ts';
import { aReport, failed, interrupted, keyOf, rescheduled, succeeded } from '../builders.ts';
import { fact, group } from '../fact.ts';

const unsuccessful = { failed, interrupted } as const;
const done = { resultRef: 'mail/7', actor: 'ann' } as const;
const nothing = { resultRef: null } as const;

export const markingSucceeded = group('Marking as succeeded', [
  (['failed', 'interrupted'] as const).map(state =>
    fact(
      `a job that has ${state === 'failed' ? '' : 'been '}${state} succeeds when somebody says so: now, with the given result, and without a reason`,
      async on => {
        const attempt = await started(on);
        await on.store.progress([aReport(attempt, 70, 'page 7')]);
        await settled(on, unsuccessful[state](attempt, { error: 'boom' }));
        const before = await jobOf(on, attempt);
        on.clock.advance(5000);

        assert.equal(await on.store.markSucceeded(keyOf(attempt), done), 'marked');

        assert.deepEqual(await jobOf(on, attempt), {
          ...before,
          state: 'succeeded',
          resultRef: 'mail/7',
          failureReason: null,
          finishedAt: on.clock.date(),
          changedBy: 'ann',
          revision: before.revision + 1,
        });
        assert.equal(before.lastError, 'boom');
      },
    ),
  ),

  fact('a job that is marked as succeeded without a result has none', async on => {
    const key = await aJobIn(on, 'interrupted');

    await on.store.markSucceeded(key, nothing);

    assert.equal((await jobOf(on, key)).resultRef, null);
  }),

  fact('the attempts of a job that is marked as succeeded stay as they ended', async on => {
    const key = await aJobIn(on, 'interrupted');
    const before = await on.store.attempts(key);

    await on.store.markSucceeded(key, done);

    assert.deepEqual(await on.store.attempts(key), before);
  }),

  fact('a job goes on when its interrupted parent is marked as succeeded', async on => {
    const [parent, child] = await aParentAndChild(on);
    await settled(on, interrupted(parent));

    await on.store.markSucceeded(keyOf(parent), nothing);

    assert.equal(await stateOf(on, child), 'queued');
  }),

  fact('a job that was cancelled with its failed parent can be retried when that is marked as succeeded', async on => {
    const [parent, child] = await aParentAndChild(on);
    await settled(on, failed(parent));

    await on.store.markSucceeded(keyOf(parent), nothing);

    assert.equal(await stateOf(on, child), 'cancelled');
    assert.equal(await on.store.retry(child, {}), 'queued');
  }),

  fact('a job that has succeeded keeps its result when it is marked as succeeded', async on => {
    const key = await aJobIn(on, 'succeeded');

    assert.equal(await assertUnchanged(on, key, () => on.store.markSucceeded(key, done)), 'succeeded');
  }),

  fact('a cancelled job stays so when it is marked as succeeded', async on => {
    const key = await aJobIn(on, 'cancelled');

    assert.equal(await assertUnchanged(on, key, () => on.store.markSucceeded(key, done)), 'cancelled');
  }),

  (['awaiting', 'queued', 'running'] as const).map(state =>
    fact(`a job that is ${state} is not marked as succeeded`, async on => {
      const key = await aJobIn(on, state);

      assert.equal(await assertUnchanged(on, key, () => on.store.markSucceeded(key, done)), 'not_finished');
    }),
  ),

  fact('an unknown job is not found to be marked as succeeded', async ({ store }) => {
    assert.equal(await store.markSucceeded({ scope: '', id: 'nobody' }, done), 'not_found');
  }),

  fact('a job that was marked as succeeded is not retried', async on => {
    const key = await aJobIn(on, 'failed');
    await on.store.markSucceeded(key, nothing);

    assert.equal(await assertUnchanged(on, key, () => on.store.retry(key, {})), 'succeeded');
  }),

  fact('the settlement of a job that was marked since gets its answer again, and another is lost', async on => {
    const words = { failureReason: 'handler_error', error: 'busy' } as const;
    const attempt = await started(on);
    await settled(on, failed(attempt, words));
    await on.store.markSucceeded(keyOf(attempt), nothing);

    const again = [failed(attempt, words), rescheduled(attempt, on.clock.now(), words), succeeded(attempt)];
    const answers = await assertUnchanged(on, attempt, async () => {
      return [await settled(on, again[0]!), await settled(on, again[1]!), await settled(on, again[2]!)];
    });

    assert.deepEqual(answers, [{ answer: 'settled', state: 'failed' }, { answer: 'lost' }, { answer: 'lost' }]);
  }),

  fact('of eight who mark one job as succeeded at once, one does', async on => {
    const handles = await on.handles(8);
    const key = await aJobIn(on, 'interrupted');

    const answers = await Promise.all(
      handles.map(({ store }, index) => store.markSucceeded(key, { resultRef: `mail/${index}` })),
    );

    const winner = answers.indexOf('marked');
    assert.deepEqual(answers.sort(), ['marked', ...Array.from({ length: 7 }, () => 'succeeded')]);
    assert.equal((await jobOf(on, key)).resultRef, `mail/${winner}`);
  }),

  (['retry', 'resurrect'] as const).map(call =>
    fact(`a job that meets a ${call} and a mark as succeeded at once obeys one of them`, async on => {
      const [one, other] = await on.handles(2);

      for (let round = 0; round < 10; round++) {
        const key = await aJobIn(on, 'failed');

        const answers = await Promise.all([one!.store[call](key, {}), other!.store.markSucceeded(key, nothing)]);

        const state = await stateOf(on, key);
        assert.deepEqual(answers, state === 'queued' ? ['queued', 'not_finished'] : ['succeeded', 'marked']);
      }
    }),
  ),
]);
