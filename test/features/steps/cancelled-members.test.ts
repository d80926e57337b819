import { describe, expect, jest, test } from '@jest/globals';
import type { BatchStore } from '../../../src/core/contracts/step-store.ts';
import { EventStream } from '../../../src/core/events/event-stream.ts';
import { MemberSweep, sweepMembers } from '../../../src/executor/maintenance/sweeps.ts';
import { defineJob, defineWorkflow, InvalidOptionError, PermanentError, type JobOf } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { aborted, latch } from '../../executor/support/latch.ts';
import { until } from '../../support/until.ts';
import { aDay, fail, flow, given, ignore, member, tap, type Flow } from './flow.ts';
import { forEachDatabase, forEachStore, type Em, type StepWorld } from './support.ts';

/** The number of levels of workflows below this one. Those of the last level have rooms as members. */
type Levels = number;

const undo = defineJob<Levels>()({ name: 'undo', maxAttempts: 1 });
const room = defineJob<null>()({ name: 'room' });
const trip = defineWorkflow<Levels>()({ name: 'trip', steps: ['stage', 'parts'], onCancel: undo });
const tour = defineWorkflow<Levels>()({ name: 'tour', steps: ['stage', 'parts'] });
const minute = 60_000;

function tripsOf(world: StepWorld, root: typeof trip | typeof tour = trip) {
  const [reserved, effects] = [latch(), [] as string[]];
  const { jobs } = world;
  const travel = async (job: Omit<JobOf<typeof trip, Em>, 'name'>) => {
    const part = job.payload === 0 ? room.create(null, { id: 'room' }) : trip.create(job.payload - 1, { id: 'leg' });
    await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [part]));
    await job.waitForBatch('parts', aDay);
  };
  const handlers = {
    trip: jobs.handler(trip, travel),
    tour: jobs.handler(tour, travel),
    room: jobs.handler(room, () => reserved.opened.then(() => void effects.push('reserved'))),
    undo: jobs.handler(undo, job => void effects.push(`undone ${job.failure!.id}`)),
  };
  const submit = async (levels: Levels) => {
    await jobs.submit(root.create(levels, { id: 'trip', subject: 'order' }));
    await world.drain(handlers.trip, handlers.tour);
  };

  return {
    effects,
    handlers,
    submit,
    async withRunningRoom(levels: Levels = 0) {
      await submit(levels);
      await world.start([handlers.room], { abortGrace: '1h', drainTimeout: 1, concurrency: 1 });
      await until(async () => (await world.stateOf('room')) === 'running');
    },
    async endRoom() {
      reserved.open();
      await world.settled('room');
    },
    async undoAfter(ms: number) {
      world.clock.advance(ms);
      await world.drain(handlers.undo);
    },
    cancelJobId: async () => (await jobs.admin.list({ names: [undo.name] })).jobs[0]!.id,
  };
}

const all = { limit: 'all' } as const;

forEachStore(world => {
  const statesOf = (...ids: string[]) => Promise.all(ids.map(id => world.stateOf(id)));

  test.each<[string, () => Promise<unknown>]>([
    ['cancel()', () => world.jobs.cancel('trip', { reason: 'withdrawn' })],
    ['cancelAll()', () => world.jobs.admin.cancelAll({ ids: ['trip'] }, { ...all, reason: 'withdrawn' })],
    ['cancelBySubject()', () => world.jobs.cancelBySubject('order', { reason: 'withdrawn' })],
    ['cancelWorkflow()', () => world.jobs.cancelWorkflow('trip', { reason: 'withdrawn' })],
  ])('`%s` cancels the members at any depth, without an executor', async (_, cancel) => {
    await tripsOf(world, tour).submit(1);

    await cancel();

    expect(await world.jobs.get('room')).toMatchObject({ state: 'cancelled', cancelReason: 'withdrawn' });
    expect(world.eventsOf('cancel_requested').map(({ id }) => id)).toEqual(['trip', 'leg', 'room']);
    expect([await world.steps.batches.markedOwners(10), world.log.troubles]).toEqual([[], []]);
    expect((await world.jobs.steps('trip')).map(({ name }) => name)).toEqual(['stage', 'parts']);
  });

  test('`cancel()` reaches the members of a running owner before that has ended', async () => {
    const released = latch();
    await world.start([await given(world, job => stageRoom(job).then(() => released.opened))], { abortGrace: '1h' });
    await until(async () => (await world.stateOf('room')) === 'queued');

    expect([await world.jobs.cancel('j'), await world.stateOf('room').finally(released.open)]).toEqual([
      'requested',
      'cancelled',
    ]);
  });

  test('`cancel()` reaches the members of a failed owner', async () => {
    await world.drain(await given(world, job => stageRoom(job).then(() => fail(new PermanentError('No.')))));

    expect([await world.jobs.cancel('j'), await statesOf('j', 'room')]).toEqual([
      'finished',
      ['cancelled', 'cancelled'],
    ]);
  });

  test('`cancel()` reaches the members of an interrupted owner', async () => {
    const handler = await given(world, job => stageRoom(job).then(() => aborted(job.signal)), { onInterrupt: 'hold' });
    const executor = await world.start([handler], { drainTimeout: 1 });
    await until(async () => (await world.stateOf('room')) === 'queued');
    await executor.stop();
    expect(await world.stateOf('j')).toBe('interrupted');

    await world.jobs.cancel('j');

    expect(await statesOf('j', 'room')).toEqual(['cancelled', 'cancelled']);
  });

  test('only `cancelWorkflow()` reaches the members of an owner that has succeeded', async () => {
    await world.drain(await given(world, stageRoom));

    expect([await world.jobs.cancel('j'), await world.stateOf('room')]).toEqual(['finished', 'queued']);
    expect(await world.jobs.cancelWorkflow('j')).toEqual({ job: 'finished', descendants: 1 });
  });

  test('a failed member is withdrawn, and frees its ordered key', async () => {
    const entry = defineJob<number>()({
      name: 'entry',
      maxAttempts: 1,
      limit: { key: () => 'account', ordered: true },
    });
    const members = [entry.create(1, { id: 'held' }), room.create(null, { id: 'room' })];
    const handlers = [
      await given(world, async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', members));
        await job.sleep('nap', '1d');
      }),
      world.jobs.handler(entry, job => void (job.payload === 1 && fail())),
      world.jobs.handler(room, () => fail(new PermanentError('Sold out.'))),
    ];
    await world.drain(...handlers);
    await world.jobs.submit(entry.create(2, { id: 'next' }));
    expect(await statesOf('held', 'room')).toEqual(['interrupted', 'failed']);

    await world.jobs.cancel('j');
    await world.drain(...handlers);

    expect(await statesOf('held', 'room', 'next')).toEqual(['cancelled', 'cancelled', 'succeeded']);
  });

  test('a job from `jobs.stage()` outlives the workflow', async () => {
    const handler = await given(world, async job => {
      await job.transactionalStep('b', async em => void (await world.jobs.stage(em, room.create(null, { id: 'own' }))));
      await stageRoom(job).then(() => job.sleep('nap', '1d'));
    });
    await world.drain(handler);

    await world.jobs.cancel('j');

    expect(await statesOf('room', 'own')).toEqual(['cancelled', 'queued']);
  });

  test('a member that two workflows share is cancelled with the second', async () => {
    const handler = await given(world, job => stageRoom(job).then(() => job.waitForBatch('batch', aDay)));
    await world.jobs.submit(flow.create(null, { id: 'k' }));
    await world.drain(handler);

    await world.jobs.cancel('j');
    expect(await world.stateOf('room')).toBe('queued');
    await world.jobs.cancel('k');
    expect(await world.stateOf('room')).toBe('cancelled');
  });

  test.each([
    ['id', { id: 'own' }],
    ['`dedupe` key', { dedupe: { key: 'k' } }],
  ])('an older job that became a member through its %s outlives the workflow', async (_, same) => {
    await world.jobs.submit(room.create(null, { id: 'own', ...same }));
    const members = [room.create(null, { id: 'room' }), room.create(null, same)];
    const handler = await given(world, async job => {
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', members));
      await job.waitForBatch('batch', aDay);
    });
    await world.drain(handler);

    await world.jobs.cancel('j');

    expect(await statesOf('room', 'own')).toEqual(['cancelled', 'queued']);
  });

  test.each<[string, () => Promise<unknown>]>([
    ['cancel()', () => world.jobs.cancel('trip')],
    ['cancelAll()', () => world.jobs.admin.cancelAll({ ids: ['trip'] }, all)],
    ['cancelBySubject()', () => world.jobs.scope('').cancelBySubject('order')],
    ['cancelWorkflow()', () => world.jobs.cancelWorkflow('trip')],
  ])('a member that cancels an owner with `%s` commits, and the cancel jobs wait for it', async (_, cancel) => {
    const { submit, undoAfter, effects } = tripsOf(world);
    const [cancelled, swept] = [latch(), latch()];
    await submit(1);
    await world.start([
      world.jobs.handler(room, async job => {
        await cancel().finally(cancelled.open);
        await swept.opened;
        await job.transactional(async () => void effects.push('sold out'));
      }),
    ]);
    await cancelled.opened;

    await sweepMembers({ jobs: world.jobs.store, events: new EventStream(world.log) });
    await undoAfter(0).finally(swept.open);
    await world.settled('room');
    await undoAfter(5000);

    expect([await world.stateOf('room'), effects[0], effects.length]).toEqual(['succeeded', 'sold out', 3]);
  });

  describe('a retried owner', () => {
    async function retriedAfter(cancel: () => Promise<unknown>, ...handlers: Array<Parameters<typeof world.drain>[0]>) {
      const effects: string[] = [];
      const handler = await given(world, async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [room.create(null, { id: 'room' })]));
        await job.sleep('nap', '1s');
        effects.push('continued');
      });
      await world.drain(handler, ...handlers);
      await cancel();

      await world.jobs.resurrect('j');
      world.clock.advance(1000);
      await world.drain(handler);
      return [await world.stateOf('j'), effects];
    }

    test.each<[string, () => Promise<unknown>]>([
      ['with it', () => world.jobs.cancel('j')],
      ['by the same call', () => world.jobs.admin.cancelAll({}, all)],
      ['and deleted', () => world.jobs.cancel('j').then(() => world.jobs.scope('').purge({ ids: ['room'] }, all))],
    ])('fails before its handler if a member was cancelled %s', async (_, cancel) => {
      expect(await retriedAfter(cancel)).toEqual(['failed', []]);
      expect(await world.jobs.get('j')).toMatchObject({ lastErrorMessage: expect.stringContaining('a new job') });
    });

    test('fails if a member was cancelled below one that has succeeded', async () => {
      const level = defineWorkflow<Levels>()({ name: 'level', steps: ['stage', 'parts', 'nap'] });
      const handler = world.jobs.handler(level, async job => {
        const part = job.payload === 1 ? room.create(null, { id: 'room' }) : level.create(1);
        await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [part]));
        if (job.payload === 2) await job.sleep('nap', '1h');
      });
      await world.jobs.submit(level.create(2, { id: 'trip' }));
      await world.drain(handler);
      await world.jobs.cancel('trip');

      await world.jobs.retry('trip');
      await world.drain(handler);

      expect(await statesOf('trip', 'room')).toEqual(['failed', 'cancelled']);
    });

    test.each(['j', 'room'])('is not replaced by a job with the same members after a cancel of %s', async cancelled => {
      const handler = await given(world, async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [room.create(null, { id: 'room' })]));
        await job.waitForBatch('batch', aDay);
      });
      await world.drain(handler);
      await world.jobs.cancel(cancelled);

      await world.jobs.submit(flow.create(null, { id: 'new' }));
      await world.drain(handler);

      expect(await world.stateOf('new')).toBe('failed');
    });

    test('continues if its members had succeeded', async () => {
      const outcome = await retriedAfter(() => world.jobs.cancel('j'), world.jobs.handler(room, ignore));

      expect(outcome).toEqual(['succeeded', ['continued']]);
    });

    test("fails if its failure job's `cancelWorkflow()` has cancelled the members", async () => {
      const giveUp = defineJob<null>()({ name: 'give-up' });
      const owner = defineWorkflow<null>()({ name: 'owner', steps: ['a', 'batch'], maxAttempts: 1, onFailure: giveUp });
      const handlers = [
        world.jobs.handler(owner, async job => {
          await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [room.create(null, { id: 'room' })]));
          if (job.attempt === 1) throw new Error('down');
        }),
        world.jobs.handler(giveUp, async () => void (await world.jobs.cancelWorkflow('o'))),
      ];
      await world.jobs.submit(owner.create(null, { id: 'o' }));
      await world.drain(...handlers);

      await world.jobs.resurrect('o');
      await world.drain(...handlers);

      expect(await statesOf('o', 'room')).toEqual(['failed', 'cancelled']);
    });
  });

  test('a batch accepts a job that its parent has cancelled, and counts it', async () => {
    const parent = member.create(1, { id: 'parent' });
    const child = room.create(null, { id: 'room', after: [parent] });
    await world.jobs.submit([parent, child]);
    await world.jobs.cancel('parent');
    await until(async () => (await world.stateOf('room')) === 'cancelled');
    const counts: unknown[] = [];

    await world.drain(
      await given(world, async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [child]));
        counts.push(await job.waitForBatch('batch', aDay));
      }),
    );

    expect(counts).toMatchObject([{ cancelled: 1 }]);
  });

  test("a member of a cancelled owner doesn't return with a parent", async () => {
    const parent = member.create(1, { id: 'parent' });
    await world.jobs.submit(parent);
    const child = room.create(null, { id: 'room', after: [parent] });
    const handler = await given(world, async job => {
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [child]));
      await job.waitForBatch('batch', aDay);
    });
    await world.drain(handler);
    for (const id of ['j', 'parent']) await world.jobs.cancel(id);

    await world.jobs.retry('parent');

    expect(await statesOf('parent', 'room')).toEqual(['queued', 'cancelled']);
  });

  test('`cancelWorkflow()` in a failure job waits for the running members, and the job stays failed', async () => {
    const { handlers, effects, endRoom } = tripsOf(world);
    const giveUp = defineJob<Levels>()({ name: 'give-up', timeout: 400 });
    const options = { steps: ['stage', 'parts'], maxAttempts: 1, onFailure: giveUp, onCancel: undo } as const;
    const doomed = defineWorkflow<Levels>()({ name: 'doomed', ...options });
    const owner = world.jobs.handler(doomed, async job => {
      await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [room.create(null, { id: 'room' })]));
      await until(async () => (await world.stateOf('room')) === 'running');
      throw new Error('No rooms.');
    });
    const undoing = world.jobs.handler(giveUp, async () => {
      await world.jobs.cancelWorkflow('trip');
      effects.push('undone');
    });
    // Each call has a store of its own.
    const checks = jest.spyOn(Object.getPrototypeOf(world.steps.batches) as BatchStore, 'releasedMembers');
    await world.jobs.submit(doomed.create(0, { id: 'trip' }));
    await world.start([owner, handlers.room, undoing], { abortGrace: '1h' });
    // The third check comes after the job's `timeout`.
    await until(() => checks.mock.calls.length >= 3 || effects.length > 0).finally(() => checks.mockRestore());

    await endRoom();
    await until(() => effects.length === 2);

    expect([effects, await world.stateOf('trip')]).toEqual([['reserved', 'undone'], 'failed']);
  });

  test('`cancelWorkflow()` refuses an empty id as `cancel()` does', async () => {
    await expect(world.jobs.cancelWorkflow('')).rejects.toThrow(InvalidOptionError);
  });

  describe('a cancel job', () => {
    test.each([
      ['its members', 0, ['undone trip']],
      ["its members' members", 1, ['undone leg', 'undone trip']],
    ])('waits for %s without using an attempt', async (_, levels, undone) => {
      const { withRunningRoom, undoAfter, endRoom, effects } = tripsOf(world);
      await withRunningRoom(levels);

      await world.jobs.cancel('trip');
      for (const ms of [0, 1000, 4 * minute]) await undoAfter(ms);
      await endRoom();
      await undoAfter(5000);

      expect([effects[0], effects.slice(1).sort(), world.log.troubles]).toEqual(['reserved', undone, []]);
    });

    test('warns after five minutes, and keeps waiting', async () => {
      const { withRunningRoom, undoAfter, endRoom, effects, cancelJobId } = tripsOf(world);
      await withRunningRoom();
      await world.jobs.cancel('trip');

      await undoAfter(5 * minute);
      const why = await world.jobs.whyWaiting(await cancelJobId()).finally(endRoom);
      await undoAfter(minute);

      expect(effects).toEqual(['reserved', 'undone trip']);
      expect(world.log.of('batch_still_running')).toMatchObject([{ workflowId: 'trip' }]);
      expect(why!.text).toContain('waits for the cancelled batch members of its workflow');
    });

    test('starts in its first attempt if no member is running, and may still call `cancelWorkflow()`', async () => {
      const { submit, cancelJobId } = tripsOf(world);
      const answers: unknown[] = [];
      await submit(0);
      await world.jobs.cancel('trip');

      await world.drain(
        world.jobs.handler(undo, async () => void answers.push(await world.jobs.cancelWorkflow('trip'))),
      );

      expect(answers).toEqual([{ job: 'cancelled', descendants: 0 }]);
      expect(await world.jobs.get(await cancelJobId())).toMatchObject({ state: 'succeeded', attemptCount: 1 });
    });

    test('first cancels a member that was retried', async () => {
      const { submit, undoAfter, effects } = tripsOf(world);
      await submit(0);
      await world.jobs.cancel('trip');
      await world.jobs.retry('room');

      await undoAfter(0);

      expect([effects, await world.stateOf('room')]).toEqual([['undone trip'], 'cancelled']);
    });

    test("doesn't use its only attempt if it can't read the members", async () => {
      const { submit, effects, handlers, cancelJobId } = tripsOf(world);
      await submit(0);
      await world.jobs.cancel('trip');
      let reads = 0;
      tap(world.steps.batches, 'ownersAmong', async call => (reads++ === 0 ? fail() : call()));

      await world.start([handlers.undo]);
      const id = await cancelJobId();
      await world.settled(id);
      await world.jobs.runNow(id);
      await world.settled(id, 2);

      expect([effects, world.log.troubles]).toEqual([['undone trip'], ['checkpoint_failed']]);
    });
  });
});

forEachDatabase(world => {
  const cancelIn = (em: Em) => world.jobs.in(em).cancel('trip');

  describe('`in(em).cancel()`', () => {
    test('changes only the owner in the transaction, and the members before the commit resolves', async () => {
      await tripsOf(world).submit(1);

      await world.orm.em.fork().transactional(async em => {
        await cancelIn(em);
        expect((await world.jobs.in(em).get('leg'))!.state).toBe('queued');
      });

      expect(await world.stateOf('room')).toBe('cancelled');
    });

    test.each(['transaction', 'savepoint'])('cancels nothing if its %s is rolled back', async level => {
      await world.drain(await given(world, job => stageRoom(job).then(() => fail(new PermanentError('No.')))));
      const rollBack = (em: Em) =>
        em
          .transactional(inside =>
            world.jobs
              .in(inside)
              .cancel('j')
              .then(() => fail()),
          )
          .catch(ignore);

      await (level === 'savepoint' ? world.orm.em.fork().transactional(rollBack) : rollBack(world.orm.em.fork()));

      expect([await world.stateOf('room'), await world.steps.batches.markedOwners(10)]).toEqual(['queued', []]);
    });

    test("keeps the members from running in a test's open transaction", async () => {
      const { submit, handlers } = tripsOf(world, tour);
      await submit(0);

      await world.orm.em.fork().transactional(async em => {
        await cancelIn(em);
        await testJobs(world.jobs).drain({ em, handlers: [world.jobs.handler(room, ignore), handlers.tour] });
      });

      expect(await world.jobs.get('room')).toMatchObject({ state: 'cancelled', attemptCount: 0 });
    });
  });

  describe('after a cancel has lost its database before the members', () => {
    async function interruptedCancel() {
      const trips = tripsOf(world, tour);
      await trips.submit(1);
      const read = jest.spyOn(Object.getPrototypeOf(world.steps.batches) as BatchStore, 'ownersAmong');
      read.mockImplementation(async () => (read.mockRestore(), fail()));

      expect(await world.jobs.cancel('trip', { reason: 'withdrawn' })).toBe('cancelled');
      expect([await world.stateOf('leg'), world.log.troubles]).toEqual(['queued', ['resolve_committed_failed']]);
      return trips;
    }

    test('an executor with a workflow cancels them', async () => {
      await world.start([(await interruptedCancel()).handlers.tour]);
      await until(async () => (await world.steps.batches.markedOwners(10)).length === 0);

      expect(await world.jobs.get('room')).toMatchObject({ state: 'cancelled', cancelReason: 'withdrawn' });
    });

    test('a maintenance run that is out of time is continued by the next', async () => {
      await interruptedCancel();
      const sweep = new MemberSweep({ jobs: world.jobs.store, events: new EventStream(world.log) });
      const run = async () => [await sweep.run(() => false), await world.stateOf('room')];

      expect([await run(), await run(), await run()]).toEqual([
        ['backlog', 'queued'],
        ['backlog', 'cancelled'],
        ['done', 'cancelled'],
      ]);
    });

    test('a retry of the owner keeps them', async () => {
      const { handlers } = await interruptedCancel();

      await world.jobs.retry('trip');
      await world.drain(handlers.tour);

      expect([await world.stateOf('leg'), await world.steps.batches.markedOwners(10)]).toEqual(['queued', []]);
    });

    if (world.driver === 'sqlite') return;

    test("maintenance leaves a member that an application's transaction has locked to its next run", async () => {
      const { handlers } = await interruptedCancel();
      const em = world.orm.em.fork();
      await em.begin();
      await world.jobs.in(em).repair('room', { priority: 1 });

      await world.drain(handlers.undo).finally(() => em.commit());
      expect([await world.stateOf('leg'), await world.stateOf('room')]).toEqual(['cancelled', 'queued']);
      await world.drain(handlers.undo);

      expect(await world.stateOf('room')).toBe('cancelled');
    });
  });
});

function stageRoom(job: Flow): Promise<unknown> {
  return job.transactionalStep('a', em => job.stageBatch(em, 'batch', [room.create(null, { id: 'room' })]));
}
