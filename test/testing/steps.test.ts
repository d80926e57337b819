import { describe, expect, test } from '@jest/globals';
import type { EntityManager as SqlEntityManager } from '@mikro-orm/postgresql';
import { defineWorkflow } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { DrainLimitError, testJobs } from '../../src/testing/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { Entry, step, tables, useShop } from './shop.ts';

const fulfil = defineWorkflow<null>()({
  name: 'order.fulfil',
  steps: ['book', 'cool-off', 'lines', 'labels'],
  signals: { approved: true },
});
const anOrder = () => fulfil.create(null, { id: 'order' });
const labels = (...names: string[]) => names.map(label => step.create({ label }));
const suspended = { succeeded: 0, failed: 0, snoozed: 1 };
const failingStatement = (em: object) => (em as SqlEntityManager).execute('select nonsense');

forEachDriver(driver => {
  const shop = useShop(driver);

  test('a drain runs up to a wait, and `nextDueAt` is its deadline', async () => {
    const { jobs, kit } = shop;
    const start = kit.clock.now.getTime();
    const handlers = [
      jobs.handler(fulfil, async job => {
        await job.step('book', () => void shop.ran.push('book'));
        await job.sleep('cool-off', '1h');
        shop.ran.push(`approval: ${JSON.stringify(await job.waitForSignal('approved', { timeout: '2h' }))}`);
      }),
    ];
    await jobs.submit(anOrder());

    for (const hours of [1, 3]) {
      const result = await kit.drain({ handlers, throwErrors: true, limit: 1 });
      expect(result).toEqual(suspended);
      expect(result.nextDueAt).toEqual(new Date(start + hours * 3_600_000));
      expect(await kit.drain({ handlers })).toEqual({ succeeded: 0, failed: 0 });
      kit.clock.set(result.nextDueAt!);
    }

    expect(await kit.drain({ handlers })).toEqual({ succeeded: 1, failed: 0 });
    expect(shop.ran).toEqual(['book', 'approval: null']);
    expect(shop.log.troubles).toEqual([]);
  });

  test('a batch completes within one drain, whose limit counts members and resumptions but not pages', async () => {
    const { jobs, kit } = shop;
    const owner = jobs.handler(fulfil, async job => {
      await job.iterate('lines', 0, async (em, page) => {
        await job.stageBatch(em, 'labels', labels(`${page}`));
        return page < 2 ? page + 1 : null;
      });
      shop.ran.push(`succeeded: ${(await job.waitForBatch('labels', { timeout: '1d' })).succeeded}`);
    });
    const handlers = [owner, shop.step()];

    await jobs.submit(anOrder());
    expect(await kit.drain({ handlers, limit: 5 })).toEqual({ succeeded: 4, failed: 0, snoozed: 1 });
    expect(shop.ran).toEqual(['0', '1', '2', 'succeeded: 3']);

    await jobs.submit(fulfil.create(null));
    await expect(kit.drain({ handlers, limit: 4 })).rejects.toThrow(DrainLimitError);
  });

  describe('in the transaction of a test', () => {
    test('a job sleeps, gets its signal and awaits its batch, and the rollback leaves nothing', async () => {
      const { jobs, kit } = shop;
      const owner = jobs.handler(fulfil, async job => {
        await job.sleep('cool-off', '1h');
        const approval = await job.waitForSignal('approved', { timeout: '3d' });
        await job.transactionalStep('book', async em => {
          em.persist(em.create(Entry, { id: 'booked', text: JSON.stringify(approval) }));
          await job.stageBatch(em, 'labels', labels('a', 'b'));
        });
        await job.waitForBatch('labels', { timeout: '1d' });
      });
      const handlers = [owner, shop.step()];

      await shop.rolledBack(async em => {
        await jobs.stage(em, anOrder());
        expect(await kit.drain({ em, handlers })).toEqual(suspended);
        kit.clock.advance('1h');
        expect(await kit.drain({ em, handlers })).toEqual(suspended);

        expect(await jobs.in(em).signal(fulfil, 'order', 'approved', 'ada')).toBe('sent');

        expect(await kit.drain({ em, handlers })).toEqual({ succeeded: 3, failed: 0, snoozed: 1 });
        expect(await em.find(Entry, {})).toMatchObject([{ text: '{"value":"ada"}' }]);
        expect((await jobs.in(em).steps('order')).map(({ state }) => state)).toEqual(['done', 'done', 'done', 'done']);
      });

      expect(await shop.countsOf(...tables)).toEqual(tables.map(() => 0));
      expect(shop.log.troubles).toEqual([]);
    });

    test.each([
      ['throws', () => Promise.reject(new Error('no paper'))],
      ['has a failing statement', failingStatement],
    ])('a page that %s undoes only its own writes and members, and the retry resumes there', async (_, fail) => {
      const { jobs, kit } = shop;
      const owner = jobs.handler(fulfil, async job => {
        await job.step('book', () => void shop.ran.push('book'));
        await job.iterate('lines', 0, async (em, page) => {
          await em.insert(Entry, { id: `${page}`, text: `attempt ${job.attempt}` });
          await job.stageBatch(em, 'labels', labels(`${page}`));
          if (page === 1 && job.attempt === 1) await fail(em);
          return page === 0 ? 1 : null;
        });
      });

      await shop.rolledBack(async em => {
        const texts = async () => (await em.find(Entry, {}, { orderBy: { id: 'asc' } })).map(({ text }) => text);
        await jobs.stage(em, anOrder());

        const first = await kit.drain({ em, handlers: [owner] });
        expect(first).toMatchObject({ rescheduled: 1 });
        expect(await texts()).toEqual(['attempt 1']);
        expect(await kit.staged(em, step)).toHaveLength(1);

        kit.clock.set(first.nextDueAt!);
        expect(await kit.drain({ em, handlers: [owner] })).toEqual({ succeeded: 1, failed: 0 });
        expect(await texts()).toEqual(['attempt 1', 'attempt 2']);
        expect(shop.ran).toEqual(['book']);
      });
    });

    test('a failing statement undoes neither the steps before it nor their writes', async () => {
      const { jobs, kit } = shop;
      const owner = jobs.handler(fulfil, async job => {
        await job.step('book', () => job.em.insert(Entry, { id: 'booked', text: `attempt ${job.attempt}` }));
        if (job.attempt === 1) await failingStatement(job.em);
      });

      await shop.rolledBack(async em => {
        await jobs.stage(em, anOrder());
        kit.clock.set((await kit.drain({ em, handlers: [owner] })).nextDueAt!);

        expect(await kit.drain({ em, handlers: [owner] })).toEqual({ succeeded: 1, failed: 0 });
        expect(await em.find(Entry, {})).toMatchObject([{ text: 'attempt 1' }]);
      });
    });
  });
});

test('with `MemoryJobs`, a signal resumes a job, and its batch completes in the same drain', async () => {
  const jobs = new MemoryJobs();
  const { drain } = testJobs(jobs);
  const owner = jobs.handler(fulfil, async job => {
    await job.waitForSignal('approved', { timeout: '3d' });
    await job.transactionalStep('book', em => job.stageBatch(em, 'labels', labels('a', 'b')));
    await job.waitForBatch('labels', { timeout: '1d' });
  });
  const handlers = [owner, jobs.handler(step, () => {})];
  await jobs.submit(anOrder());
  expect(await drain({ handlers })).toEqual(suspended);

  await jobs.signal(fulfil, 'order', 'approved');

  expect(await drain({ handlers })).toEqual({ succeeded: 3, failed: 0, snoozed: 1 });
});
