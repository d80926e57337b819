import { describe, expect, test } from '@jest/globals';
import { defineJob, type Jobs, type Submission } from '../../../src/index.ts';
import { rescheduled } from '../../adapter/store/given.ts';
import { active, change, forEachStore, reindex, replacing, waiting, type Queue } from './queue.ts';

const [hour, day] = [3_600_000, 86_400_000];
const code = defineJob<number>()({ name: 'code.send', expiresAfter: '5m' });
const sender = defineJob<null>()({ name: 'sender' });

const ways: Array<[string, (q: Queue, job: Submission) => Promise<unknown>]> = [
  ['submit()', (q, job) => q.jobs.submit(job)],
  [
    'stage()',
    async (q, submission) => {
      await q.jobs.submit(sender.create(null));
      const jobs = q.jobs as Jobs;
      const handler = jobs.handler(sender, job =>
        job.transactional(async em => void (await jobs.stage(em, submission))),
      );
      expect(await q.kit.drain({ handlers: [handler as never] })).toMatchObject({ succeeded: 1 });
    },
  ],
];

forEachStore(queue => {
  const ofKey = () => queue().jobs.listByKey(reindex, 'page-1');

  describe.each(ways)('with %s', (_, enqueue) => {
    test.each([active, waiting])(
      'a job for tomorrow gets the priority and due time of a duplicate: %j',
      async dedupe => {
        const q = queue();
        const id = await q.submit(1, dedupe, { delay: '1d' });

        await enqueue(q, change(2, dedupe, { priority: 10, delay: '1h' }));
        await enqueue(q, change(3, dedupe, { priority: 5, delay: '2h' }));

        expect(await ofKey()).toMatchObject([{ id, priority: 10, nextRunAt: q.in(hour) }]);
      },
    );

    test('a job that is too late to start gives its key to a new one, and then expires', async () => {
      const q = queue();
      const sent: number[] = [];
      const { job: late } = await q.jobs.submit(code.create(1, { dedupe: active }));
      q.kit.clock.advance('5m');
      await enqueue(q, code.create(2, { dedupe: active }));
      q.kit.clock.advance('1s');

      await enqueue(q, code.create(3, { dedupe: active }));
      await enqueue(q, code.create(4, { dedupe: active }));
      await q.kit.drain({ handlers: [q.jobs.handler(code, ({ payload }) => void sent.push(payload)) as never] });

      expect(sent).toEqual([3]);
      expect(await q.jobs.get(late.id)).toMatchObject({ state: 'failed', failureReason: 'retry_lifetime_expired' });
    });
  });

  test.each([active, waiting])('a duplicate in the same call makes the first job urgent: %j', async dedupe => {
    await queue().jobs.submit([change(1, dedupe, { delay: '1d' }), change(2, dedupe, { priority: 10 })]);

    expect(await ofKey()).toMatchObject([{ priority: 10, nextRunAt: queue().in(0) }]);
  });

  test.each([active, waiting])('a throttle is not written by a later duplicate: %j', async dedupe => {
    const q = queue();
    await q.submit(1, dedupe, { delay: '1h' });
    const before = await ofKey();
    q.kit.clock.advance('10m');

    await q.submit(2, dedupe, { delay: '1h' });

    expect(await ofKey()).toEqual(before);
  });

  test('a debounce still postpones its job, and keeps the highest priority', async () => {
    const q = queue();
    await q.submit(1, replacing, { priority: 10 });

    const id = await q.submit(2, replacing, { delay: '1d' });

    expect(await ofKey()).toMatchObject([{ id, priority: 10, nextRunAt: q.in(day) }]);
  });

  test.each([active, waiting])('the job that waits behind a running one becomes urgent too: %j', async dedupe => {
    const q = queue();
    const { id: running } = await q.running(1, dedupe);
    await q.jobs.cancel(running);
    const id = await q.submit(2, dedupe, { delay: '1d' });

    await q.submit(3, dedupe, { priority: 10, delay: '1h' });

    expect(await ofKey()).toMatchObject([{ id: running }, { id, priority: 10, nextRunAt: q.in(hour) }]);
  });

  test("a duplicate doesn't cut a retry's backoff short", async () => {
    const q = queue();
    await q.settle(rescheduled(await q.running(1, active), { nextRunAt: q.in(hour).getTime() * 1000 }));

    await q.submit(2, active, { priority: 10 });

    expect(await ofKey()).toMatchObject([{ priority: 0, nextRunAt: q.in(hour) }]);
  });
});
