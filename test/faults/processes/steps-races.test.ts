import { afterEach, expect, test } from '@jest/globals';
import { AsyncResource } from 'node:async_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { defineJob, defineWorkflow, type Jobs } from '../../../src/index.ts';
import { turns } from '../../executor/support/latch.ts';
import { forEachDriver } from '../../support/orm.ts';
import { useSeveral } from './support/several.ts';
import { eventually } from './support/wait.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const waiter = defineWorkflow<number, unknown>()({ name: 'waiter', result: true, signals: { go: true } });
const owner = defineWorkflow<number, unknown>()({ name: 'owner', result: true, steps: ['stage', 'members'] });
const member = defineJob<number>()({ name: 'member' });
const numbers = Array.from({ length: 60 }, (_, n) => n);

// Polling and sweeps are off, and the waits last a day, so a job whose wake-up is lost never finishes.
forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 2, { clock: systemClock });
  const worker = () => hosts[0]!;
  // Without notifications, only a sender in the executor's process can wake it.
  const sender = () => hosts[driver === 'postgresql' ? 1 : 0]!;
  // Handlers call it, whose request context belongs to the other ORM.
  const send = AsyncResource.bind(signal);
  let stop = async () => {};
  afterEach(() => stop());

  test('no signal is lost that is sent while its job suspends', async () => {
    const answers: Array<Promise<string>> = [];
    const handler = worker().jobs.handler(waiter, async job => {
      if (job.attempt === 1) answers[job.payload] = aimAtSuspension(job.payload).then(() => send(job.payload));
      return (await job.waitForSignal('go', { timeout: '1d' }))?.value;
    });

    const results = await run([handler], waiter);

    expect(await Promise.all(answers)).toEqual(numbers.map(() => 'sent'));
    expect(results).toEqual(numbers);
  });

  test('a signal that races the timeout is answered with `sent` only if the job receives it', async () => {
    const timeoutMs = 30;
    const answers: Array<Promise<string>> = [];
    const last = numbers.length - 1;
    const handler = worker().jobs.handler(waiter, async job => {
      const n = job.payload;
      // The first signal wins and the last one loses on any machine. The others arrive as the job resumes.
      if (n === 0 && job.attempt === 1) await (answers[n] = send(n));
      if (n < last && job.attempt > 1) answers[n] ??= turns(n % 4).then(() => send(n));
      if (n % 2 === 1) await turns(n);

      const received = await job.waitForSignal('go', { timeout: timeoutMs });
      await (answers[n] ??= send(n));
      return received === null ? 'timed_out' : 'sent';
    });

    const results = await run([handler], waiter);

    expect(await Promise.all(answers)).toEqual(results);
    expect([results[0], results[last]]).toEqual(['sent', 'timed_out']);
  });

  test('no owner stays suspended whose last members end while it suspends', async () => {
    const { jobs } = worker();
    const stageAndWait = jobs.handler(owner, async job => {
      const members = () => [member.create(job.payload), member.create(job.payload)];
      await job.transactionalStep('stage', em => job.stageBatch(em, 'members', members()));
      if (job.attempt === 1) await aimAtSuspension(job.payload);
      return (await job.waitForBatch('members', { timeout: '1d' })).succeeded;
    });
    const end = jobs.handler(member, async job => {
      if (job.payload % 2 === 0) await job.transactional(async () => {});
    });

    expect(await run([stageAndWait, end], owner)).toEqual(numbers.map(() => 2));
  });

  /** Every second signal is sent in a transaction that stays open for a moment. */
  function signal(n: number): Promise<string> {
    const { jobs, orm } = sender();
    if (n % 2 === 0) return jobs.signal(waiter, `job-${n}`, 'go', n).catch(refusedAnswer);

    return orm.em.fork().transactional(async em => {
      const answer = await jobs.in(em).signal(waiter, `job-${n}`, 'go', n).catch(refusedAnswer);
      await turns(n % 7);
      return answer;
    });
  }

  /** Runs one job for each number, one after the other, so that no job's notification wakes another. */
  async function run(handlers: unknown[], definition: typeof waiter | typeof owner): Promise<unknown[]> {
    const { jobs, log } = worker();
    const executor = jobs.executor({ handlers: handlers as never[], pollInterval: '1h', maintenanceInterval: '1h' });
    stop = () => executor.stop();
    await executor.start();

    const results: unknown[] = [];
    for (const n of numbers) {
      await jobs.submit(definition.create(n, { id: `job-${n}` }));
      results.push(await resultOf(jobs, definition, `job-${n}`));
    }
    expect(log.of('attempt_settled').filter(({ outcome }) => outcome === 'rescheduled')).toEqual([]);
    return results;
  }
});

/** Spreads the rivals over the statements of a suspension, on a fast machine and on a slow one. */
function aimAtSuspension(n: number): Promise<void> {
  return n % 3 === 0 ? delay(n / 6) : turns(n);
}

async function resultOf(jobs: Jobs, definition: typeof waiter | typeof owner, id: string): Promise<unknown> {
  await eventually(async () => (await jobs.get(id))!.state === 'succeeded');
  return jobs.wait(definition, id, { timeout: '1m' });
}
