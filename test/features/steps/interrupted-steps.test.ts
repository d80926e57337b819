import { describe, expect, test } from '@jest/globals';
import { AsyncResource } from 'node:async_hooks';
import { defineJob, defineWorkflow, PermanentError, type JobOf } from '../../../src/index.ts';
import { aborted, latch } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { until } from '../../support/until.ts';
import { aDay, fail, hour, member, tap } from './flow.ts';
import { forEachDatabase, forEachStore, type Em, type StepWorld } from './support.ts';

const undo = defineJob<null>()({ name: 'undo' });
const options = { name: 'book', steps: ['quote', 'charge', 'seat'], retry: { base: '1s', jitter: 0 } } as const;
const booking = defineWorkflow<null>()({ ...options, onCancel: undo });

type Booking = JobOf<typeof booking, Em>;

function callsOf(world: StepWorld, definition = booking) {
  const handlerOf = (handler: (job: Booking) => unknown) =>
    world.jobs.handler(definition, async job => void (await handler(job)));

  return {
    handlerOf,
    cancel: AsyncResource.bind(() => world.jobs.cancel('j')),
    submit: (given = {}) => world.jobs.submit(definition.create(null, { id: 'j', ...given })),
    run: (handler: (job: Booking) => unknown) => world.drain(handlerOf(handler)),
    async steps(): Promise<string[]> {
      const steps = await world.jobs.steps('j', { payload: true });
      return steps.map(({ name, state, valueText }) => `${name} ${state} ${valueText}`);
    },
  };
}

forEachStore(world => {
  describe('a cancel', () => {
    const { submit, run, cancel, steps, handlerOf } = callsOf(world);
    const cancelInCharge = (job: Booking) => job.step('charge', () => cancel().then(() => job.signal && 'ch-1'));

    test('leaves a step that has returned open with its value, if the handler uses `job.signal`', async () => {
      await submit();
      await run(job => job.step('quote', () => 7).then(() => cancelInCharge(job)));

      expect([await world.stateOf('j'), await steps()]).toEqual(['cancelled', ['quote done 7', 'charge open "ch-1"']]);
    });

    test('leaves a step that it has aborted open without a value, and no step that has not begun', async () => {
      await submit();
      await run(async job => {
        await job.step('charge', () => cancel().then(() => aborted(job.signal))).catch(() => {});
        await job.step('seat', () => 1);
      });

      expect(await steps()).toEqual(['charge open null']);
    });

    test('leaves each interrupted branch open', async () => {
      const begun = latch();
      await submit();
      await run(job => {
        return job.parallel([
          () => job.step('charge', () => begun.opened.then(cancel).then(() => 'ch-1')),
          () => job.step('seat', () => (begun.open(), aborted(job.signal))),
        ]);
      });

      expect(await steps()).toEqual(['charge open "ch-1"', 'seat open null']);
    });

    test('replaces the failure of an earlier attempt with the value of a step that has returned', async () => {
      const handler = (job: Booking) => {
        const charge = () => (job.attempt === 1 ? fail() : cancel().then(() => job.signal && 'ch-1'));
        return job.step('charge', charge, { maxAttempts: 3 });
      };
      await submit();
      await run(handler);
      world.clock.advance(hour);
      await run(handler);

      expect(await steps()).toEqual(['charge open "ch-1"']);
    });

    test("keeps the count of a step's own attempts, and its value until it has used them all", async () => {
      const outcomes = [fail, () => cancel().then(() => 'ch-1'), fail, fail];
      const runCharge = async () => {
        await run(async job => {
          await job.step('quote', () => 7);
          await job.step('charge', () => job.signal && outcomes.shift()!(), { maxAttempts: 3 });
        });
        world.clock.advance(hour);
        const { status, valueText } = (await world.jobs.timeline('j', { payload: true })).find(
          s => s.name === 'charge',
        )!;
        return [status, valueText];
      };
      await submit();

      expect(await runCharge()).toEqual(['retrying', null]);
      expect(await runCharge()).toEqual(['open', '"ch-1"']);
      await world.drain(world.jobs.handler(undo, () => {}));
      await world.jobs.resurrect('j', { redo: ['quote'] });
      expect(await runCharge()).toEqual(['retrying', '"ch-1"']);
      expect(await runCharge()).toEqual(['failed', null]);
    });

    test('leaves a step that runs again after a `redo` of another, with all its own attempts', async () => {
      let charges = 0;
      await submit();
      await run(job => job.step('quote', () => 7).then(() => cancelInCharge(job)));
      await world.drain(world.jobs.handler(undo, () => {}));

      await world.jobs.resurrect('j', { redo: ['quote'] });
      for (const _ of [1, 2]) {
        await run(job => job.step('charge', () => (++charges === 1 ? fail() : 'ch-2'), { maxAttempts: 2 }));
        world.clock.advance(hour);
      }

      expect([await world.stateOf('j'), await steps()]).toEqual(['succeeded', ['charge done "ch-2"']]);
    });

    test('leaves a hung step open when its handler is abandoned', async () => {
      const [begun, end] = [latch(), latch()];
      await submit({ timeout: 300 });
      const hang = () => cancel().then(() => (begun.open(), end.opened));
      await world.start([handlerOf(job => job.step('charge', hang))], { abortGrace: 1 });
      await begun.opened;

      await until(async () => (await world.stateOf('j')) === 'cancelled').finally(end.open);
      expect(await steps()).toEqual(['charge open null']);
    });
  });

  const { submit, run, cancel, steps, handlerOf } = callsOf(world);

  test('a step that has returned during a shutdown stays open, because a cancel may come before the next attempt', async () => {
    const begun = latch();
    await submit();
    const charge = (job: Booking) => (begun.open(), aborted(job.signal).catch(() => 'ch-1'));
    const executor = await world.start([handlerOf(job => job.step('charge', () => charge(job)))], { drainTimeout: 1 });
    await begun.opened;

    await executor.stop();
    await until(async () => (await world.stateOf('j')) === 'queued');

    expect(await steps()).toEqual(['charge open "ch-1"']);
  });

  test('the job is cancelled only after its interrupted step is stored, even if that write fails twice', async () => {
    let failures = 0;
    tap(world.steps, 'checkpoint', async call => (isCancelled && failures++ < 2 ? fail() : call()));
    let isCancelled = false;
    const charge = (job: Booking) => cancel().then(() => aborted(job.signal).catch(() => (isCancelled = true)));
    await submit();
    await world.start([handlerOf(job => job.step('charge', () => charge(job)))]);

    await until(async () => (await world.stateOf('j')) === 'cancelled');
    expect([failures, await steps()]).toEqual([3, ['charge open true']]);
  });

  test('a step that throws without a cancel is not stored', async () => {
    await submit();
    await run(job => job.step('charge', () => fail()));

    expect(await steps()).toEqual([]);
  });

  test('a workflow without `onCancel` stores no interrupted step', async () => {
    const plain = callsOf(world, defineWorkflow<null>()(options));
    await plain.submit();
    await plain.run(job => job.step('charge', () => cancel().then(() => job.signal && 'ch-1')));

    expect([await world.stateOf('j'), await steps()]).toEqual(['cancelled', []]);
  });
});

forEachDatabase(world => {
  test('a step that has changed an entity stays open with its value, and is rolled back', async () => {
    const { submit, run, cancel, steps } = callsOf(world);
    await submit();
    await run(job =>
      job.step('charge', () =>
        cancel().then(() => job.em.persist(Object.assign(new Note(), { id: 'paid', text: '' })) && 'ch-1'),
      ),
    );

    expect([await steps(), await world.notes()]).toEqual([['charge open "ch-1"'], []]);
    expect(world.log.of('step_rolled_back')).toMatchObject([{ id: 'j', step: 'charge' }]);
  });

  describe('an aborted step', () => {
    const { submit, run, cancel } = callsOf(world);

    test.each([true, false])('warns of a rollback only if it has changed an entity (%s)', async hasChanged => {
      await submit();
      await run(job =>
        job.step('charge', () => {
          if (hasChanged) job.em.persist(Object.assign(new Note(), { id: 'paid', text: '' }));
          return cancel().then(() => aborted(job.signal));
        }),
      );

      expect([world.log.of('step_rolled_back').length, await world.notes()]).toEqual([Number(hasChanged), []]);
    });
  });

  test('a step with its own attempts keeps its value in the backoff after a failed commit', async () => {
    const { submit, run, cancel, steps } = callsOf(world);
    const charge = (job: Booking) => job.em.persist(Object.assign(new Note(), { id: 'paid', text: '' })) && 'ch-1';
    await world.orm.em.fork().insert(Note, { id: 'paid', text: '' });
    await submit();
    await run(job => job.step('charge', () => charge(job), { maxAttempts: 2 }));

    await cancel();

    expect(await steps()).toEqual(['charge open "ch-1"']);
    expect(world.log.of('step_rolled_back')).toHaveLength(1);
  });

  describe('a cancel during a transaction', () => {
    const { submit, run, cancel, steps } = callsOf(world);
    // SQLite has one connection, so there the request is stored before the transaction, and nobody is notified.
    const withCancel = async <T>(step: (inside: () => Promise<unknown>) => Promise<T>) => {
      if (world.driver !== 'sqlite') return step(cancel);

      await world.orm.em.fork().execute("update durable_job set cancel_requested_at = 1 where id = 'j'");
      return step(async () => {});
    };
    const pay = (em: Em) => void em.persist(Object.assign(new Note(), { id: 'paid', text: '' }));

    test('leaves a transactional step open with its value, and rolls it back', async () => {
      await submit();
      await run(job =>
        withCancel(inside => job.transactionalStep('charge', em => inside().then(() => (pay(em), 'ch-1')))),
      );

      expect([await world.stateOf('j'), await steps(), await world.notes()]).toEqual([
        'cancelled',
        ['charge open "ch-1"'],
        [],
      ]);
      expect(world.log.of('step_rolled_back')).toMatchObject([{ id: 'j', step: 'charge' }]);
    });

    test('lets a redo begin an iteration at a new cursor, if none of its pages was committed', async () => {
      await submit();
      await run(async job => {
        const first = await job.step('quote', () => 10);
        await withCancel(inside => job.iterate('seat', first, (_, n) => inside().then(() => n + 1)));
      });
      await world.drain(world.jobs.handler(undo, () => {}));

      const pages: number[] = [];
      await world.jobs.resurrect('j', { redo: ['quote'] });
      await run(async job =>
        job.iterate('seat', await job.step('quote', () => 20), async (_, n) => void pages.push(n)),
      );

      expect([pages, await world.stateOf('j')]).toEqual([[20], 'succeeded']);
    });

    test('leaves an iteration open before its rolled-back first page', async () => {
      await submit();
      await run(job => withCancel(inside => job.iterate('seat', 10, (em, n) => inside().then(() => (pay(em), n + 1)))));

      expect([await steps(), await world.notes()]).toEqual([['seat open 10'], []]);
    });
  });

  test("a step whose commit has failed doesn't keep a retried owner from counting its batch again", async () => {
    await world.orm.em.fork().insert(Note, { id: 'counted 0', text: '' });
    const { submit, handlerOf, steps } = callsOf(world);
    const handlers = [
      world.jobs.handler(member, job => (job.attempt === 1 ? fail(new PermanentError('down')) : undefined)),
      handlerOf(async job => {
        await job.transactionalStep('quote', em => job.stageBatch(em, 'seat', [member.create(1, { id: 'm' })]));
        const { succeeded } = await job.waitForBatch('seat', aDay);
        await job.step('charge', () => void job.em.create(Note, { id: `counted ${succeeded}`, text: '' }));
      }),
    ];
    await submit({ maxAttempts: 1 });
    await world.drain(...handlers);
    expect([await world.stateOf('j'), (await steps()).at(-1)]).toEqual([
      'failed',
      expect.stringMatching(/^charge open/),
    ]);

    await world.jobs.resurrect('m');
    await world.jobs.resurrect('j');
    await world.drain(...handlers);

    expect([await world.stateOf('j'), await world.notes()]).toEqual(['succeeded', ['counted 0', 'counted 1']]);
  });

  test("a step whose commit keeps failing doesn't extend the retry lifetime", async () => {
    await world.orm.em.fork().insert(Note, { id: 'taken', text: '' });
    const retry = { base: '3m', factor: 1, jitter: 0, lifetime: '10m' } as const;
    const { submit, run } = callsOf(world, defineWorkflow<null>()({ ...options, retry, onCancel: undo }));
    await submit();

    let calls = 0;
    for (let round = 0; round < 6; round++) {
      await run(job => job.step('charge', () => void (calls++, job.em.create(Note, { id: 'taken', text: '' }))));
      world.clock.advance(hour / 20);
    }

    expect([calls, await world.jobs.get('j')]).toMatchObject([4, { failureReason: 'retry_lifetime_expired' }]);
  });

  test('a step whose commit has failed can be renamed before the retry', async () => {
    await world.orm.em.fork().insert(Note, { id: 'taken', text: '' });
    const { submit, run } = callsOf(world);
    await submit({ maxAttempts: 1 });
    await run(job => job.step('charge', () => void job.em.create(Note, { id: 'taken', text: '' })));

    await world.jobs.resurrect('j');
    const renamed = defineWorkflow<null>()({ name: 'book', steps: ['pay'], onCancel: undo });
    await world.drain(world.jobs.handler(renamed, job => job.step('pay', () => {})));

    expect(await world.stateOf('j')).toBe('succeeded');
  });

  test("an interrupted step that is no longer called isn't taken for a compensation of a later failure", async () => {
    await world.orm.em.fork().insert(Note, { id: 'taken', text: '' });
    const { submit, run } = callsOf(world);
    let seats = 0;
    const book = async (job: Booking) => {
      if (job.attempt === 1) await job.step('charge', () => void job.em.create(Note, { id: 'taken', text: '' }));
      await job
        .step('seat', () => (++seats === 1 ? fail() : null), { maxAttempts: 1 })
        .catch(() => fail(new PermanentError('No seat')));
    };
    await submit();
    await run(book).then(() => world.clock.advance(hour));
    await run(book);

    expect(await world.jobs.resurrect('j')).toBe('queued');
    await run(book);

    expect([seats, await world.stateOf('j')]).toEqual([2, 'succeeded']);
  });

  test("a step with its own attempts that keeps returning after the timeout doesn't extend the retry lifetime", async () => {
    const retry = { base: '3m', factor: 1, jitter: 0, lifetime: '10m', timeouts: true } as const;
    const { submit, run } = callsOf(world, defineWorkflow<null>()({ ...options, retry, timeout: 100, onCancel: undo }));
    await submit();

    for (let round = 0; round < 8; round++) {
      await run(job => {
        const work = () => (job.attempt === 1 ? fail() : aborted(job.signal).catch(() => {}));
        return job.step('charge', work, { maxAttempts: 3, retry: { base: '1m', jitter: 0 } });
      });
      world.clock.advance(hour / 20);
    }

    expect(await world.jobs.get('j')).toMatchObject({ failureReason: 'retry_lifetime_expired' });
  });
});
