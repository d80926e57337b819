import { randomUUID } from 'node:crypto';
import { once as eventOf } from 'node:events';
import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, type JobOf } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { ignore } from './flow.ts';
import { forEachStore, type Em } from './support.ts';

const options = { onInterrupt: 'requeue', retry: { timeouts: true } } as const;
const plain = defineJob<null>()({ name: 'send', ...options });
const stepped = defineWorkflow<null>()({ name: 'send.in-step', steps: ['send'], ...options });

type Job = JobOf<typeof plain, Em>;
type Handle = (job: Job, send: () => Promise<unknown>) => Promise<unknown>;

const aborted = async ({ signal }: Job): Promise<void> => void (signal.aborted || (await eventOf(signal, 'abort')));
const direct: Handle = (_, send) => send();

forEachStore(world => {
  /** Aborts the first attempt while `work` runs, and then runs the job again. */
  async function run(abort: 'timeout' | 'shutdown', handle: Handle, work = aborted, definition: object = plain) {
    const [key, begun] = [randomUUID(), latch()];
    let calls = 0;
    const handler = world.jobs.handler(definition as typeof plain, async job => {
      const send = async () => void (calls++, job.attempt === 1 && (begun.open(), await work(job)));
      await handle(job, () => job.once(key, { ttl: '1d' }, send));
    });
    const timeout = abort === 'timeout' ? 150 : undefined;
    await world.jobs.submit((definition as typeof plain).create(null, { id: 'j', timeout }));

    const executor = await world.start([handler], { drainTimeout: 0 });
    await begun.opened;
    if (abort === 'timeout') await world.settled('j');
    await executor.stop();
    const { state, failureReason, lastError } = (await world.jobs.get('j'))!;

    await world.jobs.resurrect('j');
    world.clock.advance(3_600_000);
    await world.drain(handler);

    return { state, failureReason, lastError, calls, last: await world.stateOf('j') };
  }

  const held = {
    state: 'interrupted',
    lastError: expect.stringContaining('throwIfAborted'),
    calls: 2,
    last: 'succeeded',
  };

  test.each(['timeout', 'shutdown'] as const)('a callback that returns after a %s holds the job', async abort => {
    expect(await run(abort, direct)).toMatchObject({ ...held, failureReason: abort });
  });

  test.each<[string, Handle]>([
    ['returns', (_, send) => send().catch(ignore)],
    ['calls `transactional()`', (job, send) => send().catch(() => job.transactional(async () => {}))],
    ['calls `once()` again', (_, send) => send().catch(send)],
  ])('the job is held although its handler catches the error, and %s', async (_, handle) => {
    expect(await run('shutdown', handle)).toMatchObject(held);
  });

  test('a workflow is held too, instead of being suspended', async () => {
    const inStep: Handle = (job, send) =>
      (job as unknown as JobOf<typeof stepped>).step('send', () => send().catch(ignore));

    expect(await run('shutdown', inStep, aborted, stepped)).toMatchObject(held);
  });

  test('a callback that throws the reason is retried', async () => {
    const result = await run('timeout', direct, job => aborted(job).then(() => job.signal.throwIfAborted()));

    expect(result).toMatchObject({ state: 'queued', calls: 2, last: 'succeeded' });
  });

  test('no callback begins after a shutdown has aborted the signal', async () => {
    const begun = latch();
    let calls = 0;
    await world.jobs.submit(plain.create(null, { id: 'j' }));
    const executor = await world.start(
      [
        world.jobs.handler(plain, async job => {
          await (begun.open(), aborted(job));
          await job.once(randomUUID(), { ttl: '1d' }, async () => calls++);
        }),
      ],
      { drainTimeout: 0 },
    );

    await begun.opened;
    await executor.stop();

    expect([await world.stateOf('j'), calls]).toEqual(['queued', 0]);
  });

  test.each([
    ['is not stored', true, 2],
    ['is stored if the handler never read `job.signal`', false, 1],
  ])('the result of a callback that returns after a cancel %s', async (_, readsSignal, expected) => {
    const key = randomUUID();
    let calls = 0;
    await world.jobs.submit(plain.create(null, { id: 'j' }));
    const handler = world.jobs.handler(plain, async job => {
      await job.once(key, { ttl: '1d' }, async () => {
        if (++calls === 1) await world.jobs.cancel('j');
        return readsSignal && job.signal.aborted;
      });
    });

    await world.drain(handler);
    const state = await world.stateOf('j');
    await world.jobs.retry('j');
    await world.drain(handler);

    expect([state, calls]).toEqual(['cancelled', expected]);
  });
});
