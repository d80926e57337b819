import { randomUUID } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { defineJob, PermanentError, type SubmissionOptions } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { fail } from './flow.ts';
import { forEachStore } from './support.ts';

const order = defineJob<null>()({ name: 'order' });

type Join = (charge: Promise<unknown>, mail: Promise<unknown>, finish: () => void) => Promise<unknown>;

const all: Join = (charge, mail) => Promise.all([charge, mail]);

forEachStore(world => {
  /** In the first attempt, the mail fails while the charge is running. */
  async function run(join: Join, error = new Error('no mail'), options: SubmissionOptions = {}) {
    const [key, begun, finished] = [randomUUID(), latch(), latch()];
    let charges = 0;
    const handler = world.jobs.handler(order, async ({ attempt, once }) => {
      const charge = async () => void (charges++, begun.open(), attempt === 1 && (await finished.opened));
      const mail = () => begun.opened.then(() => attempt === 1 && fail(error));
      await join(once(key, { ttl: '1d' }, charge), once(`${key}:mail`, { ttl: '1d' }, mail), finished.open);
    });
    await world.jobs.submit(order.create(null, { id: 'j', ...options }));

    await world.drain(handler);
    finished.open();
    world.clock.advance(3_600_000);
    await world.drain(handler);

    return { ...(await world.jobs.get('j')), charges };
  }

  test('a handler that throws beside a running callback is held, instead of repeating it', async () => {
    expect(await run(all)).toMatchObject({
      state: 'interrupted',
      failureReason: 'handler_error',
      lastError: expect.stringMatching(/allSettled.*no mail/s),
      charges: 1,
    });
  });

  test("`onInterrupt: 'requeue'` allows the retry", async () => {
    expect(await run(all, undefined, { onInterrupt: 'requeue' })).toMatchObject({ state: 'succeeded', charges: 2 });
  });

  test('a permanent error still fails the job', async () => {
    expect(await run(all, new PermanentError('no'))).toMatchObject({ failureReason: 'permanent_error', charges: 1 });
  });

  test('a handler that returns beside a running callback fails', async () => {
    expect(await run((charge, mail) => Promise.all([charge, mail]).catch(() => {}))).toMatchObject({
      state: 'failed',
      lastError: expect.stringContaining('Await all such calls'),
      charges: 1,
    });
  });

  test('a handler that has awaited all its calls is retried', async () => {
    const settled: Join = (charge, mail, finish) => mail.finally(() => (finish(), charge)).then(() => charge);

    expect(await run(settled)).toMatchObject({ state: 'succeeded', charges: 1 });
  });
});
