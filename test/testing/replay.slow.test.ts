import { describe, expect, test } from '@jest/globals';
import { defineWorkflow, PermanentError, StepFailedError } from '../../src/index.ts';
import { testJobs, type DrainOptions } from '../../src/testing/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Note } from '../executor/support/note.entity.ts';
import { aDay, fail, flow, hour, ignore, member, type Flow } from '../features/steps/flow.ts';
import { forEachStore, type Em } from '../features/steps/support.ts';

const succeeded = { succeeded: 1, failed: 0 };

forEachStore(world => {
  describe('a replayed drain', () => {
    let runs = 0;

    /** Submits the job `j`, and returns a function that drains it. Members with a negative payload fail. */
    async function given(handle: (job: Flow) => unknown, options: object = {}) {
      const { name, steps, signals } = flow;
      const definition = defineWorkflow<null>()({ name, steps, signals, ...options });
      const handlers = [
        world.jobs.handler(definition, async job => void (runs++, await handle(job))),
        world.jobs.handler(member, job => (job.payload < 0 ? fail(new PermanentError('no')) : undefined)),
      ];
      const kit = testJobs(world.jobs);
      kit.clock.restore();
      runs = 0;
      await world.jobs.submit(definition.create(null, { id: 'j' }));

      return async (more: Partial<DrainOptions<Em>> = {}) => kit.drain({ handlers, replay: true, ...more });
    }

    test.each([{ retry: false }, { maxAttempts: 1 }, { limit: { ordered: true } }])(
      'keeps no variable across a step or page, and counts one attempt, with %j',
      async options => {
        const seen: string[] = [];
        const drain = await given(async job => {
          let kept = 0;
          const see = (name: string) => void seen.push(`${name} ${kept++}`);
          await job.step('a', () => see('a'));
          await job.iterate('pages', 0, async (_, page) => (see('page'), page === 0 ? 1 : undefined));
          await job.transactionalStep('b', async () => see('b'));
          see('end');
          await job.transactional(async () => {});
        }, options);

        expect(await drain({ limit: 1 })).toEqual(succeeded);
        expect(seen).toEqual(['a 0', 'page 0', 'page 0', 'b 0', 'end 0']);
        expect(await world.jobs.get('j')).toMatchObject({ attemptCount: 5 });
        expect(world.log.troubles).toEqual([]);
      },
    );

    test('obeys a rate limit when it resumes a job', async () => {
      const drain = await given(job => job.step('a', ignore), { limit: { rate: { max: 1, per: '1h' } } });

      expect(await drain()).toMatchObject({ succeeded: 0, heldBack: [{ reason: 'key_rate' }] });
      world.clock.advance(hour);
      expect(await drain()).toEqual(succeeded);
    });

    test('resumes between the steps of parallel branches, and runs each once', async () => {
      const seen: string[] = [];
      const drain = await given(job =>
        job.parallel(
          [1, 2].map(branch => async () => {
            let kept = 0;
            await job.step(`a:${branch}`, () => seen.push(`a ${kept++}`));
            await job.transactionalStep(`b:${branch}`, async () => seen.push(`b ${kept++}`));
          }),
        ),
      );

      expect(await drain()).toEqual(succeeded);
      expect(seen).toEqual(['a 0', 'a 0', 'b 0', 'b 0']);
    });

    test("counts a step's own attempts and the waits as a straight drain does", async () => {
      const seen: unknown[] = [];
      const drain = await given(async job => {
        await job
          .step('a', () => (seen.push('try'), fail()), { maxAttempts: 2 })
          .catch((error: unknown) => job.step('b', () => seen.push(error instanceof StepFailedError)));
        await job.transactionalStep('c', em => job.stageBatch(em, 'batch', [member.create(1)]));
        const { total } = await job.waitForBatch('batch', aDay);
        seen.push(total, await job.waitForSignal('go', aDay));
      });

      expect(await drain()).toEqual({ succeeded: 0, failed: 0, snoozed: 1 });
      world.clock.advance(hour);
      expect(await drain()).toEqual({ ...succeeded, snoozed: 3 });
      await world.jobs.signal(flow, 'j', 'go', 7);
      expect(await drain()).toEqual(succeeded);
      expect(seen).toEqual(['try', 'try', true, 1, { value: 7 }]);
    });

    test('keeps the attempts that progress has earned', async () => {
      const drain = await given(job => (job.attempt === 1 ? fail() : job.step('a', ignore).then(() => fail())), {
        maxAttempts: 2,
      });
      await drain();
      world.clock.advance(hour);

      expect(await drain()).toMatchObject({ rescheduled: 1, errors: [{ attempt: 3 }] });
    });

    test('finds a cycle of cursors at the same page', async () => {
      const drain = await given(job => job.iterate('pages', 0, async (_, page) => (page + 1) % 3));

      expect(await drain()).toMatchObject({ failed: 1 });
      expect(runs).toBe(3);
    });

    test("counts a batch again only once after an operator's retry", async () => {
      const drain = await given(async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(-1)]));
        await job.waitForBatch('batch', aDay);
        throw new PermanentError('incomplete');
      });
      await drain();
      await world.jobs.resurrect('j');
      runs = 0;

      expect(await drain()).toMatchObject({ failed: 1 });
      expect(runs).toBe(2);
    });

    test('runs no step after a cancellation', async () => {
      const drain = await given(async job => {
        await job.step('a', async () => void (await world.jobs.cancel('j')));
        await job.step('b', ignore);
      });

      expect(await drain()).toMatchObject({ cancelled: 1 });
      expect(await world.history('j')).toEqual(['a done']);
    });

    if (world.driver !== null) {
      test("writes each row once in a test's transaction", async () => {
        const note = (em: Em, id: string) => void em.create(Note, { id, text: '' });
        const drain = await given(async job => {
          await Promise.all([1, 2].map(id => job.step(`a:${id}`, () => note(job.em, `a${id}`))));
          await job.iterate('pages', 0, async (em, page) => (note(em, `p${page}`), page === 0 ? 1 : undefined));
          await job.transactional(async em => note(em, 'end'));
        });
        const em = world.orm.em.fork();
        await em.begin();
        try {
          expect(await drain({ em })).toEqual(succeeded);
          expect(await em.count(Note)).toBe(5);
        } finally {
          await em.rollback();
        }

        expect(runs).toBeGreaterThan(3);
        expect(await world.notes()).toEqual([]);
      });
    }

    if (world.driver === null) {
      test('ends although a step waits for another branch', async () => {
        const drain = await given(job => {
          const imported = latch();
          const pages = job.iterate('pages', 0, async (_, page) => (page < 100 ? page + 1 : undefined));
          return Promise.all([pages.then(() => imported.open()), job.step('a', () => imported.opened)]);
        });

        expect(await drain()).toEqual(succeeded);
      });

      test('ends although an iteration counts its pages in a variable', async () => {
        const drain = await given(job => {
          let pages = 0;
          return job.iterate('pages', 0, async (_, page) => (++pages < 2 && page < 6000 ? page + 1 : undefined));
        });

        expect(await drain()).toEqual(succeeded);
        expect(runs).toBe(5001);
      });

      test('reaches its limit if each job stages one that overtakes it', async () => {
        const drain = await given(job =>
          job.step('a', async () => void (await world.jobs.submit(flow.create(null, { priority: runs })))),
        );

        await expect(drain({ limit: 5 })).rejects.toMatchObject({ code: 'DRAIN_LIMIT' });
        expect(runs).toBe(6);
      });

      test.each(['true', 1, null])('refuses `replay: %p`', async replay => {
        const drain = await given(ignore);

        await expect(drain({ replay } as never)).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'replay' });
      });
    }
  });
});
