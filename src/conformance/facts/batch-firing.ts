import { assert } from '../assert.ts';
import { jobOf, storedRecurring } from '../arrange.ts';
import { aClaim, aFiring, keyOf } from '../builders.ts';
import { fact, group } from '../fact.ts';

const hour = 3_600_000_000;

export const batchFiring = group('Firing several at once', [
  fact('several are fired at once, and each is won or lost by itself', async on => {
    const { clock } = on;
    const jobs = [
      await storedRecurring(on, clock.now(), { id: 'b' }),
      await storedRecurring(on, clock.now() - hour, { id: 'a', scope: 'other' }),
      await storedRecurring(on, clock.now(), { id: 'lost' }),
      await storedRecurring(on, clock.now(), { id: 'paused' }),
      await storedRecurring(on, clock.now(), { id: 'passed' }),
    ];
    await on.recurring.pauseRecurring(keyOf(jobs[3]!));
    const several = { ...aFiring(jobs[1]!, clock.now() - hour), occurrences: [clock.now() - hour, clock.now()] };

    const answers = await on.recurring.fireAll([
      aFiring(jobs[0]!, clock.now()),
      several,
      aFiring(jobs[2]!, clock.now() - hour),
      aFiring(jobs[3]!, clock.now()),
      { ...aFiring(jobs[4]!, clock.now()), occurrences: [] },
    ]);

    assert.deepEqual(answers, [
      { won: true, created: 1 },
      { won: true, created: 2 },
      { won: false, created: 0 },
      { won: false, created: 0 },
      { won: true, created: 0 },
    ]);
    const { attempts } = await on.store.claim(aClaim());
    const made = await Promise.all(attempts.map(attempt => jobOf(on, attempt)));
    assert.deepEqual(made.map(({ scope, recurringId }) => `${scope}/${recurringId}`).sort(), [
      '/b',
      'other/a',
      'other/a',
    ]);
    const stored = await Promise.all(jobs.map(job => on.recurring.getRecurring(keyOf(job))));
    assert.deepEqual(
      stored.map(job => job!.nextFireAt! - clock.now()),
      [hour, 0, 0, 0, hour],
    );
    assert.deepEqual(
      stored.map(job => job!.lastFireAt),
      [clock.now(), clock.now(), null, null, null],
    );
  }),

  fact('where several are fired at once, each skips the overlap with its own jobs', async on => {
    const { clock } = on;
    const busy = await storedRecurring(on, clock.now() - hour, { overlap: 'skip' });
    const idle = await storedRecurring(on, clock.now(), { overlap: 'skip' });
    const queueing = await storedRecurring(on, clock.now() - hour);
    await on.recurring.fireAll([aFiring(busy, clock.now() - hour), aFiring(queueing, clock.now() - hour)]);

    assert.deepEqual(await on.recurring.fireAll([busy, idle, queueing].map(job => aFiring(job, clock.now()))), [
      { won: true, created: 0 },
      { won: true, created: 1 },
      { won: true, created: 1 },
    ]);
  }),
]);
