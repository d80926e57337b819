import { expect, test } from '@jest/globals';
import { given } from './flow.ts';
import { forEachStore } from './support.ts';

forEachStore(world => {
  test.each([
    ['warns', true, ['once_cut_short']],
    ['is silent if the handler never read `job.signal`', false, []],
  ])('a `once()` that returns after an abort counts as done, and %s', async (_, readsSignal, troubles) => {
    let calls = 0;
    const handler = await given(world, job =>
      job.once(`key ${readsSignal}`, { ttl: '1d' }, async () => {
        calls++;
        await world.jobs.cancel('j');
        return readsSignal && job.signal.aborted;
      }),
    );

    await world.drain(handler);
    await world.jobs.retry('j');
    await world.drain(handler);

    expect(calls).toBe(1);
    expect(world.log.troubles).toEqual(troubles);
  });
});
