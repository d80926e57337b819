import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { fn, spyOn } from 'jest-mock';
import { defineWorkflow, PermanentError, StepFailedError, type JobDefinition } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { open, type handlePlace, type Opened } from '../docs/support/shop.ts';

let shop: Opened;

beforeEach(async () => {
  shop = await open(() => {});
});
afterEach(() => shop.orm.close());

describe.each([false, true])('the parallel saga of docs/sagas.md, with replay: %s', replay => {
  test('keeps the stock and the money if both steps succeed', async () => {
    const { held, run } = await aSaga(replay);

    expect(await run()).toMatchObject({ succeeded: 1 });
    expect(held).toEqual({ stock: true, money: true });
  });

  test.each(['reserve', 'charge'] as const)('undoes the other step if %s fails, in a second attempt', async step => {
    const { held, services, run } = await aSaga(replay);
    services[step].mockRejectedValue(new PermanentError('refused'));

    const result = await run();

    expect(result).toMatchObject({ failed: 1, errors: [{ error: { step } }] });
    if (!replay) expect(result).toMatchObject({ snoozed: 1, errors: [{ attempt: 2 }] });
    expect(services[step]).toHaveBeenCalledTimes(1);
    expect(held).toEqual({ stock: false, money: false });
  });

  test('names the first of two failed steps, and lists both', async () => {
    const { services, run } = await aSaga(replay);
    services.reserve.mockRejectedValue(new Error('down'));
    services.charge.mockRejectedValue(new PermanentError('declined'));

    expect(await run()).toMatchObject({ errors: [{ error: { step: 'reserve' } }] });
    const failed = (await shop.jobs.timeline('1')).filter(({ status }) => status === 'failed');
    expect(Object.fromEntries(failed.map(({ name, error }) => [name, error]))).toEqual({
      reserve: expect.stringContaining('down'),
      charge: expect.stringContaining('declined'),
    });
  });

  test('refunds a charge whose response was lost', async () => {
    const { held, services, run } = await aSaga(replay);
    services.charge.mockImplementation(async () => {
      held.money = true;
      throw new Error('timed out');
    });

    await run();

    expect(services.refund).toHaveBeenCalledTimes(1);
    expect(held).toEqual({ stock: false, money: false });
  });

  test('releases the stock although the refund fails, and a retry of the job runs only the refund', async () => {
    const { held, services, run, drainAll } = await aSaga(replay);
    services.reserve.mockRejectedValue(new PermanentError('sold out'));
    services.refund.mockRejectedValueOnce(new PermanentError('account locked'));

    expect(await run()).toMatchObject({ failed: 1, errors: [{ error: { step: 'refund' } }] });
    expect(services.release).toHaveBeenCalledTimes(1);
    await shop.jobs.retry('1');

    expect(await drainAll()).toMatchObject({ failed: 1, errors: [{ error: { step: 'reserve' } }] });
    expect(held.money).toBe(false);
    for (const step of ['reserve', 'charge', 'release'] as const) expect(services[step]).toHaveBeenCalledTimes(1);
  });
});

test("the saga's test in docs/testing.md passes", async () => {
  const { scope } = await aSaga(false);

  await runSample(sampleWith('docs/testing.md', 'handlePlace'), { ...scope, expect, jest: { spyOn } });
});

async function aSaga(replay: boolean) {
  const { jobs } = shop;
  const kit = testJobs(jobs);
  const held = { stock: false, money: false };
  const services = {
    reserve: fn(async () => void (held.stock = true)),
    release: fn(async () => void (held.stock = false)),
    charge: fn(async () => void (held.money = true)),
    refund: fn(async () => void (held.money = false)),
    findCharge: async () => (held.money ? { id: 'ch_1' } : null),
  };
  const scope = { jobs, kit, warehouse: services, bank: services, refundCharge: services.refund };
  const saga = await runSample<{ place: JobDefinition<object, object>; handlePlace: typeof handlePlace }>(
    sampleWith('docs/sagas.md', 'handlePlace'),
    { ...scope, defineWorkflow, StepFailedError },
    '{ place, handlePlace }',
  );

  async function drainAll() {
    for (;;) {
      const result = await kit.drain({ handlers: [saga.handlePlace], replay });
      if (result.nextDueAt === null) return result;
      kit.clock.set(result.nextDueAt);
    }
  }
  const run = () => jobs.submit(saga.place.create({ orderId: '1' }, { id: '1' })).then(drainAll);

  return { held, services, run, drainAll, scope: { ...scope, ...saga } };
}
