import { expect, test } from '@jest/globals';
import { defineWorkflow } from '../../../src/index.ts';
import { aDay, ignore } from './flow.ts';
import { forEachStore } from './support.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const device = defineWorkflow<null>()({
  name: 'device',
  steps: ['prepare'],
  signals: { reading: true, reset: true },
  repeatedSignals: ['reading'],
});

forEachStore(world => {
  test('a job with 1,000 steps accepts a value only for a wait that it has begun, until a `redo`', async () => {
    const { jobs } = world;
    const send = (value: string) => jobs.signal(device, 'j', 'reading', value).catch(refusedAnswer);
    const readings = new Set<unknown>();
    let steps = 999;
    const handler = jobs.handler(device, async job => {
      for (let step = 0; step < steps; step++) await job.step(`prepare:${step}`, ignore);
      for (;;) readings.add((await job.waitForSignal('reading', aDay))?.value);
    });
    await jobs.submit(device.create(null, { id: 'j' }));
    await world.drain(handler);

    expect([await send('awaited'), await send('next')]).toEqual(['sent', 'timed_out']);
    expect((await world.drain(handler)).errors).toMatchObject([
      { error: { message: expect.stringContaining('1,000 steps') } },
    ]);
    expect([await send('late'), await jobs.signal(device, 'j', 'reset').catch(refusedAnswer)]).toEqual([
      'finished',
      'finished',
    ]);

    await jobs.resurrect('j', { redo: [`prepare:${--steps}`] });
    expect(await send('after the redo')).toBe('sent');
    await world.drain(handler);
    expect([...readings]).toEqual(['awaited', 'after the redo']);
  });
});
