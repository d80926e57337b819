import { assert } from '../assert.ts';
import { assertHas, attemptOf, settled, started } from '../arrange.ts';
import { aSubmission, failed, keyOf, rescheduled, succeeded } from '../builders.ts';
import { fact, group } from '../fact.ts';

const plain = { resultRef: null };

export const keepOption = group('What remains of a success', [
  fact('nothing remains of a job that says so, and its identity is free', async on => {
    const attempt = await started(on, { keep: 'nothing' });

    await settled(on, succeeded(attempt, plain));

    assert.equal(await on.store.get(keyOf(attempt)), null);
    assert.deepEqual(await on.store.attempts(keyOf(attempt)), []);
    const [again] = await on.store.submit([aSubmission({ id: attempt.id })]);
    assert.equal(again!.created, true);
  }),

  fact('nothing remains of it either if it has reported progress', async on => {
    const attempt = await started(on, { keep: 'nothing' });
    await on.store.progress([{ ...attempt, value: 50, message: 'half' }]);

    await settled(on, succeeded(attempt, plain));

    assert.equal(await on.store.get(keyOf(attempt)), null);
  }),

  fact('a job without its attempt still tells of it', async on => {
    const attempt = await started(on, { keep: 'job' });
    const startedAt = on.clock.date();
    on.clock.advance(5000);

    await settled(on, succeeded(attempt, plain));

    assertHas(await attemptOf(on, attempt), {
      state: 'succeeded',
      attempt: 1,
      executorId: 'executor-1',
      startedAt,
      endedAt: on.clock.date(),
    });
  }),

  fact('a job with a result remains', async on => {
    const attempt = await started(on, { keep: 'nothing' });

    await settled(on, succeeded(attempt, { resultRef: 'mail/1' }));

    assertHas((await on.store.get(keyOf(attempt)))!, { state: 'succeeded', resultRef: 'mail/1' });
  }),

  fact('a job that has failed remains, also when its retry has succeeded', async on => {
    const first = await started(on, { keep: 'nothing' });
    await settled(on, rescheduled(first, on.clock.now()));
    const second = (await on.store.tryStart(keyOf(first), 'executor-1'))!;
    await settled(on, succeeded(second, plain));
    const other = await started(on, { keep: 'nothing' });
    await settled(on, failed(other));

    assertHas((await on.store.get(keyOf(first)))!, { state: 'succeeded', attemptCount: 2 });
    assertHas((await on.store.get(keyOf(other)))!, { state: 'failed' });
  }),

  fact('no job can wait for one that will not remain', async on => {
    const parent = aSubmission({ keep: 'nothing' });
    const child = aSubmission({ after: [parent] });

    await assert.rejects(async () => on.store.submit([parent, child]));
    assert.equal(await on.store.get(parent), null);
    await on.store.submit([parent]);
    await assert.rejects(async () => on.store.submit([child]));
    assert.equal(await on.store.get(child), null);
  }),
]);
