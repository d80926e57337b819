import { expect, test } from '@jest/globals';
import { defineWorkflow, PermanentError, type JobOf } from '../../../src/index.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { aDay, fail, ignore } from '../steps/flow.ts';
import { forEachStore, type Em } from '../steps/support.ts';
import { anExecutor } from '../../support/builders.ts';

const change = defineWorkflow<null>()({
  name: 'change',
  steps: ['begin'],
  signals: { go: true },
  limit: { ordered: true },
});
type Pause = (job: JobOf<typeof change, Em>) => unknown;
const wait: Pause = job => job.waitForSignal('go', aDay);

forEachStore(world => {
  /** Leaves `holder` paused after its first step. @returns a drain, which returns the jobs that have ended */
  async function suspendBehindRetriedJob(pause: Pause) {
    const ended: string[] = [];
    const handler = world.jobs.handler(change, async job => {
      world.clock.advance(1);
      if (job.attempt === 1 && job.id === 'older') throw new PermanentError('broken');
      await job.step('begin', ignore);
      if (job.attempt === 1) await pause(job);
      ended.push(job.id);
    });
    await world.jobs.submit(['older', 'holder'].map(id => change.create(null, { id })));
    await world.drain(handler);
    await world.jobs.resurrect('older');

    return () => world.drain(handler).then(() => ended);
  }

  async function tryStart(id: string) {
    const executor = anExecutor({ leaseUntil: Number.MAX_SAFE_INTEGER, metadata: definitionsMetadata([change]) });
    await world.jobs.store.register(executor);
    return world.jobs.store.tryStart({ scope: '', id }, executor.id);
  }

  test('a workflow keeps its ordered key when an operator skips its backoff', async () => {
    const drain = await suspendBehindRetriedJob(() => fail());
    await world.jobs.runNow('holder');

    expect(await drain()).toEqual(['holder', 'older']);
  });

  test('a cancelled workflow frees its ordered key', async () => {
    const drain = await suspendBehindRetriedJob(wait);
    await world.jobs.cancel('holder');

    expect(await drain()).toEqual(['older']);
  });

  test.each(['always', 'never'] as const)(
    '`tryStart()` starts only the holder, which keeps its key through a crash (requeue: %s)',
    async requeue => {
      const drain = await suspendBehindRetriedJob(wait);
      await world.jobs.signal(change, 'holder', 'go');

      expect(await tryStart('older')).toBeNull();
      await world.jobs.store.recover([(await tryStart('holder'))!], { requeue, reason: 'shutdown' });
      if (requeue === 'never') await world.jobs.retry('holder');
      world.clock.advance(3_600_000);

      expect(await drain()).toEqual(['holder', 'older']);
    },
  );
});
