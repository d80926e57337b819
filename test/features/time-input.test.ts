import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, RetryAfterError, SnoozeError, type Duration } from '../../src/index.ts';
import { forEachStore } from './recurring/every-store.ts';

const remind = defineJob<null>()({ name: 'remind' });
const review = defineWorkflow<null>()({ name: 'review', steps: ['pause'], signals: { decision: true } });

const start = Temporal.Instant.from('2030-01-01T00:00Z');
const nine = Temporal.ZonedDateTime.from('2030-01-01T10:00[Europe/Berlin]');
const nineHours = Temporal.Duration.from({ hours: 9 });
const timestamp = nine.epochMilliseconds;

forEachStore(app => {
  const run = (...handlers: unknown[]) => app.jobs.executor({ handlers: handlers as never }).runUntilIdle();
  const handlersWaiting = (until: Duration | typeof nine) => [
    app.jobs.handler(remind, () => Promise.reject(new SnoozeError(until))),
    app.jobs.handler(review, job => job.sleep('pause', until)),
  ];

  test('`Temporal` values set the due time of a submission, a snooze, a sleep and a reschedule', async () => {
    await app.jobs.submit([remind.create(null), review.create(null)]);
    await run(...handlersWaiting(nine));
    await app.jobs.submit([remind.create(null), review.create(null)]);
    await run(...handlersWaiting(nineHours));
    await app.jobs.submit([
      remind.create(null, { notBefore: nine }),
      remind.create(null, { notBefore: nine.toInstant() }),
      remind.create(null, { id: 'moved' }),
    ]);
    await app.jobs.reschedule('moved', nine);

    const { jobs } = await app.jobs.admin.list({});
    expect(jobs.map(job => job.nextRunAt.getTime())).toEqual(Array(7).fill(timestamp));
  });

  test('filters, schedules and limits of lag take `Temporal` values', async () => {
    const { admin, recurring } = app.jobs;
    await app.jobs.submit([remind.create(null, { id: 'a' }), remind.create(null, { id: 'b' })]);
    await recurring.upsert('often', { every: nineHours, job: remind.create(null) });
    await app.jobs.queues.pause('other', { actor: 'ann' });
    app.clock.advance(2 * 3_600_000);

    const first = await admin.list({ createdFrom: start, createdBefore: nine }, { limit: 1 });
    const second = await admin.list({ createdFrom: new Date(0), createdBefore: nine }, { cursor: first.next! });
    const { problems } = await admin.overview({ maxLag: Temporal.Duration.from('PT1H'), failedSince: start });

    expect([...first.jobs, ...second.jobs].map(job => job.id)).toEqual(['b', 'a']);
    expect((await admin.list({ createdFrom: nine })).jobs).toEqual([]);
    expect((await admin.audit({ from: start, before: nine })).entries).toHaveLength(1);
    expect(await recurring.get('often')).toMatchObject({ every: '9h' });
    expect(problems).toContainEqual(expect.objectContaining({ code: 'queue_late' }));
  });

  test('a handler that passes a timestamp as a duration fails at once, and its error suggests a Date', async () => {
    const throttled = defineJob<null>()({ name: 'throttled' });
    const staging = defineJob<null>()({ name: 'staging' });
    await app.jobs.submit([remind, review, throttled, staging].map(definition => definition.create(null)));

    await run(
      ...handlersWaiting(timestamp),
      app.jobs.handler(throttled, () => Promise.reject(new RetryAfterError(timestamp))),
      app.jobs.handler(staging, () => void remind.create(null, { delay: timestamp })),
    );

    const failure = { state: 'failed', attemptCount: 1, lastError: expect.stringContaining('pass `new Date(…)`') };
    expect((await app.jobs.admin.list({})).jobs).toMatchObject(Array(4).fill(failure));
  });

  test('a wait that has begun with a timestamp as its timeout still receives its signal', async () => {
    const handlerWith = (timeout: Duration) => {
      return app.jobs.handler(review, async job => void (await job.waitForSignal('decision', { timeout })));
    };
    await app.jobs.submit(review.create(null, { id: 'old', retry: { cap: `${timestamp}ms` } }));
    await run(handlerWith(`${timestamp}ms`));

    await app.jobs.signal(review, 'old', 'decision');
    await run(handlerWith(timestamp));

    expect(await app.jobs.get('old')).toMatchObject({ state: 'succeeded' });
  });
});
