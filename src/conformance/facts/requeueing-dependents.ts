import { assert } from '../assert.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { FamilyReturn } from '../../core/contracts/operator-actions.ts';
import { dateOf } from '../../core/basics/clock.ts';
import { assertHas, idsOf, jobOf, settled, started, startOf, statesOf, submitted } from '../arrange.ts';
import { failed, keyOf, succeeded } from '../builders.ts';
import { fact, group, type FactContext } from '../fact.ts';

const budgets = ['rest', 'fresh'] as const;

export const requeueingDependents = group('Bringing jobs back with their children', [
  budgets.map(budget =>
    fact(
      `a job comes back with all that was cancelled because of it, and with ${budget === 'rest' ? 'the starts left' : 'a fresh budget'}`,
      async on => {
        const [first, second, third] = await aFailedChain(on);

        const family = await requeueWithChildren(on, first!, { budget, actor: 'ann' });

        assert.equal(family.answer, 'queued');
        assert.deepEqual(byId(family.children), byId([second!, third!].map(key => ({ ...key, state: 'awaiting' }))));
        assert.deepEqual(await statesOf(on, [first!, second!, third!]), ['queued', 'awaiting', 'awaiting']);
        assertHas(await jobOf(on, third!), { failureReason: null, finishedAt: null, changedBy: 'ann' });
        assertHas(await jobOf(on, first!), { attemptLimit: budget === 'rest' ? 10 : 11 });
      },
    ),
  ),

  fact('what comes back with its parent runs when that one has succeeded', async on => {
    const [first, second, third] = await aFailedChain(on);

    await requeueWithChildren(on, first!, { budget: 'rest' });

    await settled(on, succeeded(await startOf(on, first!)));
    await settled(on, succeeded(await startOf(on, second!)));
    assert.deepEqual(await statesOf(on, [second!, third!]), ['succeeded', 'queued']);
  }),

  fact('a child that a person has cancelled stays so, with what waits for it', async on => {
    const parent = await started(on);
    const withdrawn = await submitted(on, { after: [keyOf(parent)] });
    const below = await submitted(on, { after: [withdrawn] });
    const other = await submitted(on, { after: [keyOf(parent)] });
    await on.store.cancel(keyOf(withdrawn), {});
    await settled(on, failed(parent));

    const family = await requeueWithChildren(on, parent, { budget: 'fresh' });

    assert.deepEqual(idsOf(family.children), [other.id]);
    assert.deepEqual(await statesOf(on, [withdrawn, below, other]), ['cancelled', 'cancelled', 'awaiting']);
  }),

  fact('what also waits for another job that ended in vain stays cancelled, until that one comes back', async on => {
    const [one, other] = [await started(on), await started(on)];
    const between = await submitted(on, { after: [keyOf(one)] });
    const child = await submitted(on, { after: [between, keyOf(other)] });
    const grandchild = await submitted(on, { after: [child, between] });
    const all = [between, child, grandchild];
    await settled(on, failed(one));
    await settled(on, failed(other));

    const family = await requeueWithChildren(on, one, { budget: 'rest' });

    assert.deepEqual(idsOf(family.children), [between.id]);
    assert.deepEqual(await statesOf(on, all), ['awaiting', 'cancelled', 'cancelled']);
    await requeueWithChildren(on, other, { budget: 'rest' });
    assert.deepEqual(await statesOf(on, all), ['awaiting', 'awaiting', 'awaiting']);
  }),

  fact('the children come back, too, when the job is back already or has succeeded', async on => {
    const [first, second, third] = await aFailedChain(on);
    await on.store.retry(first!, {});
    const again = await requeueWithChildren(on, first!, { budget: 'rest' });
    const [done, child] = await aFailedChain(on);
    await on.store.markSucceeded(done!, { resultRef: null });

    const family = await requeueWithChildren(on, done!, { budget: 'fresh' });

    assert.deepEqual([again!.answer, again!.children.length], ['not_finished', 2]);
    assert.deepEqual(await statesOf(on, [second!, third!]), ['awaiting', 'awaiting']);
    assert.equal(family.answer, 'succeeded');
    assertHas(await jobOf(on, child!), { state: 'queued', nextRunAt: on.clock.date() });
  }),

  fact('nothing comes back with a job that has no starts left, or that is not there', async on => {
    const spent = await started(on, { maxAttempts: 1 });
    const child = await submitted(on, { after: [keyOf(spent)] });
    await settled(on, failed(spent));

    const family = await requeueWithChildren(on, spent, { budget: 'rest' });

    assert.deepEqual(family, { answer: 'no_starts_left', children: [] });
    assert.deepEqual(await requeueWithChildren(on, { scope: '', id: 'nobody' }, { budget: 'fresh' }), {
      answer: 'not_found',
      children: [],
    });
    assert.deepEqual(await statesOf(on, [spent, child]), ['failed', 'cancelled']);
  }),

  fact('a child that is to start later keeps its time', async on => {
    const parent = await started(on);
    const notBefore = dateOf(on.clock.now() + 3_600_000_000);
    const child = await submitted(on, { after: [keyOf(parent)], notBefore });
    await settled(on, failed(parent));

    await requeueWithChildren(on, parent, { budget: 'rest' });

    assertHas(await jobOf(on, child), { nextRunAt: notBefore });
  }),

  fact('the children that were cancelled because of a parent are listed while they are', async on => {
    const [first, second] = await aFailedChain(on);

    assert.deepEqual(await on.store.cancelledChildren([first!]), [{ scope: second!.scope, id: second!.id }]);
    await on.store.retry(first!, {});
    await on.store.retry(second!, {});
    assert.deepEqual(await on.store.cancelledChildren([first!]), []);
    await on.store.cancel(second!, {});
    assert.deepEqual(await on.store.cancelledChildren([first!]), []);
  }),

  fact('of several jobs, those are parents that another one of their scope has waited for', async on => {
    const [first, second, third] = await aFailedChain(on);

    const answers = await on.store.areParents([third!, first!, { scope: 'another', id: first!.id }, second!]);
    assert.deepEqual(answers, [false, true, false, true]);
    assert.deepEqual(await on.store.areParents([]), []);
  }),
]);

/** Creates a chain of three dependent jobs. The first has failed, so the others are cancelled. */
async function aFailedChain(on: FactContext): Promise<JobKey[]> {
  const first = await started(on);
  const second = await submitted(on, { after: [keyOf(first)] });
  const third = await submitted(on, { after: [second] });
  await settled(on, failed(first));

  return [first, second, third].map(keyOf);
}

async function requeueWithChildren({ store }: FactContext, key: JobKey, options: FamilyReturn) {
  return store.returnFamily(keyOf(key), options);
}

function byId(children: ReadonlyArray<{ readonly id: string }>): unknown[] {
  return [...children].sort((one, other) => (one.id < other.id ? -1 : 1));
}
