import { beforeEach, expect, test } from '@jest/globals';
import type { QueueClaimRequest } from '../../../src/core/contracts/store.ts';
import { aClaim, anExecutor, aSubmission, buildReport, sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { StatementLog } from './statement-log.ts';

const jobsIn = (queue: string, count: number) =>
  Array.from({ length: count }, (_, n) =>
    aSubmission({ id: `${queue}${n}`, queue, definition: n % 3 === 0 ? sendMail : buildReport }),
  );

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  /** A new one for each test, because the store caches lanes per executor. */
  let executorId: string;
  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
  });

  /** Claims with two free slots in each of `queues`. */
  async function claim(queues: readonly string[], definitions = [sendMail, buildReport]) {
    const slotsByQueue = new Map(queues.map(queue => [queue, 2]));
    const request: QueueClaimRequest = { ...aClaim({ executorId, queues, definitions }), slotsByQueue };
    let result = { ids: [] as string[], nextDueAt: null as number | null };
    const statements = await log.of(async () => {
      const { attempts, nextDueAt } = await on.store.claim(request);
      result = { ids: attempts.map(({ id }) => id), nextDueAt };
    });

    return { ...result, hasPolled: statements.some(statement => statement.includes('with recursive')) };
  }

  test('the claims of all queues share one poll for 50 ms, and keep the order within each queue', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9)]);

    expect(await claim(['a', 'b'])).toMatchObject({ ids: ['a0', 'a1'], hasPolled: true });
    expect(await claim(['b', 'a'])).toMatchObject({ ids: ['b0', 'b1'], hasPolled: false });
    on.clock.advance(49);
    expect(await claim(['a', 'b'])).toMatchObject({ ids: ['a2', 'a3'], hasPolled: false });
    on.clock.advance(1);
    expect(await claim(['b', 'a'])).toMatchObject({ ids: ['b2', 'b3'], hasPolled: true });
  });

  test('a job that arrives in an idle queue after the poll starts when the cache expires', async () => {
    await on.jobs.submit(jobsIn('a', 9));
    await claim(['a', 'idle']);
    await on.jobs.submit(jobsIn('idle', 1));

    expect(await claim(['idle', 'a'])).toMatchObject({ ids: ['a2', 'a3'], nextDueAt: on.clock.now() + 50_000 });
    on.clock.advance(50);
    expect(await claim(['idle', 'a'])).toMatchObject({ ids: ['idle0'] });
  });

  test('a queue that the poll left out, or that has run dry, causes a poll', async () => {
    await on.jobs.submit([...jobsIn('a', 3), ...jobsIn('b', 9), ...jobsIn('c', 2)]);
    await claim(['a', 'b']);

    expect(await claim(['c', 'b'])).toMatchObject({ ids: ['c0', 'c1'], hasPolled: true });
    expect(await claim(['a', 'b'])).toMatchObject({ ids: ['a2'], hasPolled: false });
    expect(await claim(['b', 'a'])).toMatchObject({ ids: ['b0', 'b1'], hasPolled: true });
    expect(await claim(['c', 'b'])).toMatchObject({ ids: ['b2', 'b3'], hasPolled: true });
  });

  test('a pause, a new concurrency limit and fewer definitions take effect at once', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('c', 9)]);
    await claim(['a', 'b', 'c']);

    await on.jobs.queues.pause('b', { actor: 'ann' });
    expect((await claim(['b', 'c', 'a'])).ids).toEqual(['c0', 'c1']);
    await on.jobs.queues.limit('a', 3, { actor: 'ann' });
    expect((await claim(['a', 'b', 'c'])).ids).toEqual(['a2']);
    expect((await claim(['c', 'b'], [sendMail])).ids).toEqual(['c3', 'c6']);
  });
});
