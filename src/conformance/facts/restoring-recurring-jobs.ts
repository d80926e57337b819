import { assert } from '../assert.ts';
import { assertHas, storedRecurring } from '../arrange.ts';
import { aFiring, keyOf } from '../builders.ts';
import { fact, group } from '../fact.ts';

const hour = 3_600_000_000;

export const restoringRecurringJobs = group('Putting recurring jobs back', [
  fact('an occurrence that was fired too early stays the last one until its time has come', async on => {
    const { clock, recurring } = on;
    const job = await storedRecurring(on, clock.now());
    await recurring.fire({
      ...aFiring(job, clock.now()),
      next: clock.now() + hour,
      occurrences: [clock.now() + 5 * hour],
    });

    await recurring.fire(aFiring(job, clock.now() + hour));

    assertHas(await recurring.getRecurring(keyOf(job)), { lastFireAt: clock.now() + 5 * hour });
  }),

  fact('what waits for too long is put back: not what is paused, or of another schedule', async on => {
    const { clock, recurring } = on;
    const [soon, late] = [clock.now() + hour, clock.now() + 6 * hour];
    const given = { cron: '0 * * * *', timeZone: 'UTC' };
    const waiting = await storedRecurring(on, late, { ...given, scope: 'tenant' });
    const others = [
      await storedRecurring(on, soon + 1, given),
      await storedRecurring(on, late, { ...given, timeZone: 'Europe/Berlin' }),
      await storedRecurring(on, late + hour, given),
    ];
    await recurring.pauseRecurring(keyOf(others[2]!));

    const farthest = (await recurring.farthest()).find(({ timeZone }) => timeZone === 'UTC');
    assert.deepEqual(farthest, { ...given, nextFireAt: late });
    assert.equal(await recurring.putBack({ ...given, after: soon + 1, next: soon }), 1);
    assertHas(await recurring.getRecurring(keyOf(waiting)), { nextFireAt: soon });
    for (const job of others) {
      assertHas(await recurring.getRecurring(keyOf(job)), { nextFireAt: job.nextFireAt });
    }
  }),

  fact('what was created later than now is not put back: then this clock is behind', async on => {
    const { clock, recurring } = on;
    const job = await storedRecurring(on, clock.now() + 6 * hour);
    clock.set(clock.now() - hour);

    assert.equal(await recurring.putBack({ ...job, after: clock.now(), next: clock.now() + 1 }), 0);
    assertHas(await recurring.getRecurring(keyOf(job)), { nextFireAt: job.nextFireAt });
  }),
]);
