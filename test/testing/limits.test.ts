import { describe, expect, test } from '@jest/globals';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { aJob, keyed, type KeyedDefinition } from '../features/limits/keyed-queue.ts';
import { forEachDriver } from '../support/orm.ts';
import { useShop } from './shop.ts';

const fair = keyed({});
const metered = keyed({ rate: { max: 2, per: '1s' } });
const ordered = keyed({ ordered: true });
const jobsOf = (definition: KeyedDefinition, ids: string) => ids.split(' ').map(id => aJob(definition, id));

describe('in memory', () => defineTests(() => new MemoryJobs({ logger: new Log() }) as unknown as Jobs));

forEachDriver(driver => {
  const shop = useShop(driver);
  defineTests(() => shop.jobs as Jobs);

  test('limits apply inside a transaction, and the rollback gives the rate back', async () => {
    const handlers = [shop.jobs.handler(metered, () => {})];

    for (let round = 0; round < 2; round++) {
      await shop.rolledBack(async em => {
        await shop.jobs.stage(em, jobsOf(metered, 'a1 a2 a3'));
        const result = await shop.kit.drain({ em, handlers });
        expect(result).toMatchObject({ succeeded: 2, heldBack: [{ reason: 'key_rate', key: 'a' }] });
      });
    }
  });
});

function defineTests(open: () => Jobs): void {
  function setUp(definition: KeyedDefinition, failing = '') {
    const jobs = open();
    const kit = testJobs(jobs);
    const ran: string[] = [];
    const handler = jobs.handler(definition, ({ id, attempt }) => {
      ran.push(id);
      if (id === failing && attempt === 1) throw new Error('busy');
    });

    return { jobs, kit, ran, drain: (limit?: number) => kit.drain({ handlers: [handler], ...(limit && { limit }) }) };
  }

  test("a drain obeys a rate on the test's clock, and says when the next job may start", async () => {
    const { jobs, kit, ran, drain } = setUp(metered);
    await jobs.submit(jobsOf(metered, 'a1 a2 a3 a4 a5'));
    const nextStartAt = new Date(kit.clock.now.getTime() + 1000);

    const first = await drain(2);
    expect(first).toEqual({
      succeeded: 2,
      failed: 0,
      heldBack: [{ reason: 'key_rate', key: 'a', rate: { max: 2, perMs: 1000 }, nextStartAt }],
    });
    expect(await drain()).toMatchObject({ succeeded: 0 });

    kit.clock.set(first.nextDueAt!);
    expect(await drain()).toMatchObject({ succeeded: 2 });
    kit.clock.advance('1s');
    expect(await drain()).toEqual({ succeeded: 1, failed: 0 });
    expect(ran).toEqual(['a1', 'a2', 'a3', 'a4', 'a5']);
  });

  test('keys take turns, in the same order on every store', async () => {
    const { jobs, ran, drain } = setUp(fair);
    await jobs.submit(jobsOf(fair, 'b1 b2 b3 c1 a1 a2'));

    await drain();

    expect(ran).toEqual(['a1', 'b1', 'c1', 'a2', 'b2', 'b3']);
  });

  test('a drain names the job that holds an ordered key', async () => {
    const { jobs, kit, ran, drain } = setUp(ordered, 'a1');
    await jobs.submit(jobsOf(ordered, 'a1 a2 a3'));

    const { heldBack, nextDueAt } = await drain();
    expect(heldBack).toEqual([{ reason: 'key_ordered', key: 'a', holder: { scope: '', id: 'a1', state: 'queued' } }]);

    kit.clock.set(nextDueAt!);
    expect(await drain()).toEqual({ succeeded: 3, failed: 0 });
    expect(ran).toEqual(['a1', 'a1', 'a2', 'a3']);
  });

  test('a drain names the paused keys that have due jobs', async () => {
    const { jobs, drain } = setUp(fair);
    await jobs.submit([...jobsOf(fair, 'b1 a1 a2 d1'), aJob(fair, 'c1', { notBefore: new Date('2200-01-01') })]);
    for (const key of ['a', 'b', 'c']) await jobs.limits.pause(key);

    expect(await drain()).toMatchObject({
      succeeded: 1,
      heldBack: [
        { reason: 'key_paused', key: 'a' },
        { reason: 'key_paused', key: 'b' },
      ],
    });
  });
}
