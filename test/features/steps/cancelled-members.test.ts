import { describe, expect, jest, test } from '@jest/globals';
import type { BatchStore } from '../../../src/core/contracts/step-store.ts';
import { defineJob, defineWorkflow, InvalidOptionError, type ExecutorOptions, type JobOf } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { until } from '../../support/until.ts';
import { fail, tap } from './flow.ts';
import { forEachStore, inMemory, type Em, type StepWorld } from './support.ts';

/** The number of levels of workflows below this one. Those of the last level have rooms as members. */
type Levels = number;

const undo = defineJob<Levels>()({ name: 'undo', maxAttempts: 1 });
const room = defineJob<null>()({ name: 'room' });
const trip = defineWorkflow<Levels>()({ name: 'trip', steps: ['stage', 'parts'], onCancel: undo });
const tour = defineWorkflow<Levels>()({ name: 'tour', steps: ['stage', 'parts'] });
const stopping = { name: 'undo', steps: ['stop'] } as const;
const minute = 60_000;

function tripsOf(world: StepWorld, root: typeof trip | typeof tour = trip) {
  const [reserved, effects] = [latch(), [] as string[]];
  const { jobs } = world;
  const travel = async (job: Omit<JobOf<typeof trip, Em>, 'name'>) => {
    const part = job.payload === 0 ? room.create(null, { id: 'room' }) : trip.create(job.payload - 1, { id: 'leg' });
    await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [part]));
    await job.waitForBatch('parts', { timeout: `${job.id === 'trip' ? 1 : 2}d` });
  };
  const handlers = {
    trip: jobs.handler(trip, travel),
    tour: jobs.handler(tour, travel),
    room: jobs.handler(room, () => reserved.opened.then(() => void effects.push('reserved'))),
    undo: jobs.handler(undo, job => void effects.push(`undone ${job.failure!.id}`)),
  };
  const submit = async (levels: Levels) => {
    await jobs.submit(root.create(levels, { id: 'trip' }));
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

/** Cancels only the root, and returns once its cancel job has cancelled the running room and is waiting for it. */
async function stoppingTrip(world: StepWorld, { levels = 0, timeout = '1h', options = {} }: Stopping = {}) {
  const trips = tripsOf(world);
  await trips.withRunningRoom(levels);
  await world.jobs.cancel('trip');
  const id = await trips.cancelJobId();
  const handler = world.jobs.handler(defineWorkflow<Levels>()({ ...stopping, timeout }), async job => {
    if (job.failure!.id !== 'trip') return;
    await job.step('stop', () => world.jobs.cancelWorkflow('trip'), { maxAttempts: 1 });
    trips.effects.push('undone');
  });

  // Each check of the members reads the mark.
  let checks = 0;
  tap(world.steps, 'history', call => (checks++, call()));
  const executor = await world.start([handler], { concurrency: 1, ...options });
  await until(async () => (await world.jobs.get('room'))!.cancelRequestedAt !== null);
  checks = 0;
  await until(() => checks >= 2 || trips.effects.length > 0);

  return { ...trips, id, handler, executor };
}

interface Stopping {
  readonly levels?: Levels;
  readonly timeout?: number | '1h';
  readonly options?: Partial<ExecutorOptions<Em>>;
}

forEachStore(world => {
  describe('`cancelWorkflow()` in a cancel job', () => {
    test.each([0, 1])('waits for the running members (%i levels between)', async levels => {
      const { endRoom, effects, id } = await stoppingTrip(world, { levels });

      await endRoom();
      await world.settled(id);

      expect([effects, await world.stateOf(id), world.log.troubles]).toEqual([['reserved', 'undone'], 'succeeded', []]);
    });

    test('returns after five minutes, and the job warns if the member runs on', async () => {
      const { endRoom, effects, id } = await stoppingTrip(world);

      world.clock.advance(5 * minute);
      await until(() => world.log.of('batch_still_running').length > 0 && effects.length > 0);
      await world.settled(id).finally(endRoom);

      expect(effects).toEqual(['undone', 'reserved']);
    });

    test('is interrupted by a shutdown, and the retry waits instead', async () => {
      const trips = await stoppingTrip(world, { options: { drainTimeout: 1 } });

      await trips.executor.stop();
      expect(await world.stateOf(trips.id)).toBe('interrupted');
      await world.jobs.resurrect(trips.id);
      await world.drain(trips.handler);
      await trips.endRoom();
      world.clock.advance(minute);
      await world.drain(trips.handler);

      expect([trips.effects, await world.stateOf(trips.id)]).toEqual([['reserved', 'undone'], 'succeeded']);
    });
  });

  test('`cancelWorkflow()` in a failure job waits for the running members too', async () => {
    const { handlers, effects, endRoom } = tripsOf(world);
    const doomed = defineWorkflow<Levels>()({
      name: 'doomed',
      steps: ['stage', 'parts'],
      maxAttempts: 1,
      onFailure: undo,
    });
    const owner = world.jobs.handler(doomed, async job => {
      await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [room.create(null, { id: 'room' })]));
      await until(async () => (await world.stateOf('room')) === 'running');
      throw new Error('No rooms.');
    });
    const undoing = world.jobs.handler(undo, async () => {
      await world.jobs.cancelWorkflow('trip');
      effects.push('undone');
    });
    let checks = 0;
    await world.jobs.submit(doomed.create(0, { id: 'trip' }));
    await world.start([owner, handlers.room, undoing], { abortGrace: '1h' });
    await until(async () => Boolean((await world.jobs.get('room'))?.cancelRequestedAt));
    tap(world.steps, 'history', call => (checks++, call()));
    await until(() => checks >= 2 || effects.length > 0);

    await endRoom();
    await until(() => effects.length === 2);

    expect(effects).toEqual(['reserved', 'undone']);
  });

  test('`cancelWorkflow()` refuses an empty id as `cancel()` does', async () => {
    await expect(world.jobs.cancelWorkflow('')).rejects.toThrow(InvalidOptionError);
  });

  /** Makes `cancelWorkflow()` lose its database right after it has cancelled this job. */
  async function failCancelWorkflowAfter(id: string): Promise<void> {
    const unsubscribe = world.jobs.events.subscribe(event => {
      if (event.event !== 'cancel_requested' || event.id !== id) return;
      // Each call has a store of its own.
      const read = jest.spyOn(Object.getPrototypeOf(world.steps.batches) as BatchStore, 'ownersAmong');
      read.mockImplementation(async () => (read.mockRestore(), fail()));
    });

    await expect(world.jobs.cancelWorkflow('trip', { reason: 'withdrawn' })).rejects.toThrow('boom');
    unsubscribe();
  }

  test.each([
    ['its members', 0, ['undone trip']],
    ["its members' members", 1, ['undone trip', 'undone leg']],
  ])('after `cancelWorkflow()`, a cancel job waits for %s without using an attempt', async (_, levels, undone) => {
    const { withRunningRoom, undoAfter, endRoom, effects } = tripsOf(world);
    await withRunningRoom(levels);

    await world.jobs.cancelWorkflow('trip');
    for (const ms of [0, 1000, 4 * minute]) await undoAfter(ms);
    expect(effects).toEqual([]);
    await endRoom();
    await undoAfter(5000);

    expect([effects[0], effects.slice(1).sort()]).toEqual(['reserved', undone.sort()]);
    expect(world.log.troubles).toEqual([]);
  });

  test('`whyWaiting()` explains the wait', async () => {
    const { withRunningRoom, undoAfter, endRoom, cancelJobId } = tripsOf(world);
    await withRunningRoom();
    await world.jobs.cancelWorkflow('trip');
    await undoAfter(0);

    expect(await world.jobs.whyWaiting(await cancelJobId()).finally(endRoom)).toMatchObject({
      reason: 'due_later',
      text: expect.stringContaining('waits for the cancelled batch members of its workflow'),
    });
  });

  test('it also waits for the members that `cancelAll()` has cancelled with the workflow', async () => {
    const { withRunningRoom, undoAfter, endRoom, effects } = tripsOf(world);
    await withRunningRoom();

    await world.jobs.admin.cancelAll({}, { limit: 'all' });
    await undoAfter(0);
    await endRoom();
    await undoAfter(5000);

    expect(effects).toEqual(['reserved', 'undone trip']);
  });

  test('it starts in its first attempt if no member is running', async () => {
    const { submit, undoAfter, effects, cancelJobId } = tripsOf(world);
    await submit(0);

    expect(await world.jobs.cancelWorkflow('trip')).toEqual({ job: 'cancelled', descendants: 1 });
    await undoAfter(0);

    expect([effects, (await world.jobs.get(await cancelJobId()))!.attemptCount]).toEqual([['undone trip'], 1]);
  });

  test('it starts after five minutes beside a member that only it can stop, and warns if that one runs on', async () => {
    const { withRunningRoom, undoAfter, endRoom, effects } = tripsOf(world);
    await withRunningRoom();
    await world.jobs.cancelWorkflow('trip');

    await undoAfter(5 * minute);
    await endRoom();

    expect(effects).toEqual(['undone trip', 'reserved']);
    expect(world.log.of('batch_still_running')).toMatchObject([{ workflowId: 'trip' }]);
  });

  test.each([0, 1])('after `cancel()` it starts at once, and warns of members (%i levels between)', async levels => {
    const { submit, undoAfter, effects } = tripsOf(world);
    await submit(levels);

    await world.jobs.cancel('trip');
    await undoAfter(0);

    expect([effects, await world.stateOf('room')]).toEqual([['undone trip'], 'queued']);
    expect(world.log.troubles).toEqual(['batch_still_running']);
  });

  test("it doesn't warn if it has stopped the members itself", async () => {
    await tripsOf(world).submit(1);
    await world.jobs.cancel('trip');

    await world.drain(world.jobs.handler(undo, async job => void (await world.jobs.cancelWorkflow(job.failure!.id))));

    expect([await world.stateOf('room'), world.log.troubles]).toEqual(['cancelled', []]);
  });

  test('a member that is retried after `cancelWorkflow()` stays queued', async () => {
    const { submit, undoAfter, effects } = tripsOf(world);
    await submit(0);
    await world.jobs.cancelWorkflow('trip');
    await world.jobs.retry('room');

    await undoAfter(minute);

    expect([effects, await world.stateOf('room')]).toEqual([['undone trip'], 'queued']);
  });

  test('it finishes a `cancelWorkflow()` that has not reached the members within 30 s, and then waits for them', async () => {
    const { withRunningRoom, undoAfter, endRoom, effects } = tripsOf(world);
    await withRunningRoom(1);
    await failCancelWorkflowAfter('trip');

    await undoAfter(20_000);
    expect([effects, await world.stateOf('leg')]).toEqual([[], 'queued']);
    await undoAfter(11_000);
    expect([effects, await world.jobs.get('leg')]).toMatchObject([
      [],
      { state: 'cancelled', cancelReason: 'withdrawn' },
    ]);
    await endRoom();
    await undoAfter(5000);

    expect([effects[0], effects.slice(1).sort()]).toEqual(['reserved', ['undone leg', 'undone trip']]);
  });

  describe.each([
    ['with', trip, ['undone leg', 'undone trip']],
    ['without', tour, ['undone leg']],
  ])('below a root %s `onCancel`', (_, root, undone) => {
    test("a member's cancel job waits for the members below it, and cancels them after a crash", async () => {
      const { submit, undoAfter, effects } = tripsOf(world, root);
      await submit(1);
      await failCancelWorkflowAfter('leg');

      await undoAfter(0);
      expect([effects, await world.stateOf('room')]).toEqual([[], 'queued']);
      await undoAfter(minute);

      expect([effects.sort(), await world.stateOf('room')]).toEqual([undone, 'cancelled']);
      expect((await world.jobs.steps('trip')).map(({ name }) => name)).toEqual(['stage', 'parts']);
    });

    test("it also does so after the root's wait for its batch has timed out", async () => {
      const { submit, undoAfter, effects, handlers } = tripsOf(world, root);
      await submit(1);
      world.clock.advance(25 * 60 * minute);
      await world.drain(handlers.trip, handlers.tour);
      await failCancelWorkflowAfter('leg');

      await undoAfter(0);

      expect([await world.stateOf('trip'), await world.stateOf('leg'), effects]).toEqual([
        'succeeded',
        'cancelled',
        [],
      ]);
    });

    test('no cancel job waits or cancels members once `cancelWorkflow()` has returned', async () => {
      const { submit, undoAfter, effects } = tripsOf(world, root);
      await submit(1);
      await world.jobs.cancelWorkflow('trip');
      await world.jobs.retry('room');

      await undoAfter(minute);

      expect([effects.sort(), await world.stateOf('room')]).toEqual([undone, 'queued']);
    });
  });

  test("the mark that a crash has left on a root doesn't count after its retry", async () => {
    const { submit, undoAfter, effects } = tripsOf(world, tour);
    await submit(1);
    await failCancelWorkflowAfter('trip');
    await world.jobs.retry('trip');

    await world.jobs.cancel('leg');
    await undoAfter(minute);

    expect([effects, await world.stateOf('room')]).toEqual([['undone leg'], 'queued']);
  });

  test("a failed read of the members doesn't use the job's only attempt", async () => {
    const { submit, effects, handlers, cancelJobId } = tripsOf(world);
    await submit(0);
    await world.jobs.cancelWorkflow('trip');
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

// These take real seconds, and no store decides them.
inMemory(world => {
  test("a cancel job's wait in `cancelWorkflow()` outlasts its `timeout`, and logs a warning after 5 s", async () => {
    const { endRoom, effects, id } = await stoppingTrip(world, { timeout: 2000 });

    await until(() => world.log.troubles.length > 0).finally(endRoom);
    await world.settled(id);

    expect([effects, await world.stateOf(id)]).toEqual([['reserved', 'undone'], 'succeeded']);
    expect(world.log.of('batch_still_running')).toMatchObject([{ id, workflowId: 'trip' }]);
  });

  test("a cancel job's `timeout` applies again after that wait", async () => {
    const { withRunningRoom, endRoom, cancelJobId } = tripsOf(world);
    await withRunningRoom();
    await world.jobs.cancel('trip');
    const handler = world.jobs.handler(defineJob<Levels>()({ name: 'undo', timeout: 500 }), async job => {
      await Promise.all([world.jobs.cancelWorkflow('trip'), endRoom()]);
      await until(() => job.signal.aborted);
    });

    await world.start([handler]);

    expect(await world.settled(await cancelJobId())).toMatchObject({ failureReason: 'timeout' });
  });
});
