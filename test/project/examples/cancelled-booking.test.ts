import { expect, test } from '@jest/globals';
import { defineJob, defineMessage, defineWorkflow, messageHandler, PermanentError } from '../../../src/index.ts';
import type { AnyDefinition, MessageDefinition, RegisteredHandler } from '../../../src/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { aborted } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { forEachDatabase, type Em, type StepWorld } from '../../features/steps/support.ts';
import { until } from '../../support/until.ts';

type Call = { readonly signal: AbortSignal };
type Room = { readonly bookingId: string; readonly room: string };
type Sample = {
  booking: AnyDefinition;
  handlers: Array<RegisteredHandler<Em>>;
  withdrawn: MessageDefinition<object, object>;
  withdraw: never;
};

const minute = 60_000;

/**
 * A bank and a hotel. A request that `isLate` selects is never answered, and takes effect at `completeLate()`. One that
 * is in `refused` takes effect, but is answered with an error.
 */
function otherSystems(isLate: (request: string) => boolean) {
  const [charged, refunds, rooms] = [new Set<string>(), [] as string[], new Map<string, string>()];
  const late: Array<() => void> = [];
  const refused = new Set<string>();
  const request = async (name: string, { signal }: Call, effect: () => void) => {
    if (refused.has(name)) {
      effect();
      throw new PermanentError('refused');
    }
    if (!isLate(name)) return effect();
    late.push(effect);
    await aborted(signal);
  };

  return {
    late,
    refused,
    completeLate: () => late.splice(0).forEach(effect => effect()),
    state: () => ({ charged: [...charged], refunds, rooms: Object.fromEntries(rooms) }),
    bank: {
      async charge(_: unknown, call: Call & { idempotencyKey: string }) {
        await request(`charge ${call.idempotencyKey}`, call, () => charged.add(call.idempotencyKey));
        return { id: call.idempotencyKey };
      },
      findCharge: async ({ idempotencyKey: id }: { idempotencyKey: string }) => (charged.has(id) ? { id } : null),
    },
    refundCharge: async (id: string) => void (charged.delete(id) && refunds.push(id)),
    hotel: {
      async reserve({ bookingId, room }: Room, call: Call) {
        if (room === 'taken') throw new PermanentError('taken');
        await request(`${room} ${bookingId}`, call, () => rooms.set(room, bookingId));
      },
      async release({ bookingId }: Pick<Room, 'bookingId'>) {
        for (const [room, holder] of rooms) if (holder === bookingId) rooms.delete(room);
      },
    },
  };
}

/** Follows the guide's advice for undoing a booking that has failed. */
const giveUp = defineJob<object>()({ name: 'booking.give-up' });

async function bookingsOf(world: StepWorld, isLate = (_: string) => false, undoesFailures = false) {
  const { jobs } = world;
  const systems = otherSystems(isLate);
  const Payment = function (_: string, id: string) {
    return Object.assign(new Note(), { id, text: 'paid' });
  };
  const code = ['handleBooking', 'handleUndo'].map(text => sampleWith('docs/sagas.md', text));
  code.push(sampleWith('docs/reference/workflows.md', 'bookingWithdrawn'));
  const sample = await runSample<Sample>(
    code.join('\n').replace('onCancel: undoBooking,', undoesFailures ? '$& onFailure: giveUp,' : '$&'),
    { jobs, defineJob, defineWorkflow, defineMessage, messageHandler, PermanentError, Payment, giveUp, ...systems },
    '{ booking, handlers: [handleBooking, handleRoom, handleUndo], withdrawn: bookingWithdrawn, withdraw }',
  );
  const handleGiveUp = jobs.handler(giveUp, async job => void (await jobs.cancel(job.failure!.id)));
  const unfinished = async () => (await jobs.admin.list({ states: ['awaiting', 'queued', 'running'] })).jobs;

  return {
    ...systems,
    start: (options = {}) => world.start([...sample.handlers, handleGiveUp], { pollInterval: 20, ...options }),
    book: (id: string, rooms: string[]) => jobs.submit(sample.booking.create({ orderId: 'order-1', rooms }, { id })),
    withdraw: (bookingId: string) =>
      jobs.unitOfWork.consume(sample.withdrawn.create({ tenant: '', bookingId }), 'bookings', sample.withdraw),
    /** Waits until the only unfinished job is the cancel job, in its sleep. */
    async undoneOnce() {
      await until(async () => {
        world.clock.advance(250);
        const [first, ...others] = await unfinished();
        if (first === undefined || others.length > 0) return false;
        return (await world.history(first.id)).includes('late-requests open');
      });
    },
    async undoneTwice() {
      world.clock.advance(5 * minute);
      await until(async () => (await unfinished()).length === 0);
    },
  };
}

forEachDatabase(world => {
  const cancels = Object.entries({
    "a message handler's transaction": (hotel: Awaited<ReturnType<typeof bookingsOf>>) => hotel.withdraw('b-1'),
    '`cancelWorkflow()`': () => world.jobs.cancelWorkflow('b-1'),
  });
  const nothingLeft = { charged: [], refunds: [':b-1'], rooms: {} };

  test('the booking of docs/sagas.md keeps its charge and its rooms, and a withdrawal that is too late is dead-lettered', async () => {
    const hotel = await bookingsOf(world);
    await hotel.book('b-1', ['101', '102']);
    await hotel.start();

    await until(async () => (await world.stateOf('b-1')) === 'succeeded');
    expect(await hotel.withdraw('b-1')).toMatchObject({ outcome: 'dead_lettered' });

    expect(hotel.state()).toEqual({ charged: [':b-1'], refunds: [], rooms: { 101: ':b-1', 102: ':b-1' } });
    expect([await world.notes(), (await world.jobs.admin.counts()).total]).toEqual([[':b-1'], 3]);
  });

  test.each(cancels)('cancelled by %s, it refunds a charge that the bank completes late', async (_, cancel) => {
    const hotel = await bookingsOf(world, request => request === 'charge :b-1');
    await hotel.book('b-1', ['101']);
    await hotel.start();
    await until(() => hotel.late.length === 1);

    await cancel(hotel);
    await hotel.undoneOnce();
    hotel.completeLate();
    await hotel.undoneTwice();

    expect([hotel.state(), await world.notes(), world.log.troubles]).toEqual([nothingLeft, [], []]);
  });

  test.each(cancels)('cancelled by %s, it releases the rooms of finished and running members', async (_, cancel) => {
    const hotel = await bookingsOf(world, request => !/^(charge|101)/.test(request));
    await hotel.book('b-1', ['101', '102', '103', '104', '105']);
    await hotel.start({ concurrency: 4 });
    await until(() => hotel.late.length >= 3 && '101' in hotel.state().rooms);

    // Every slot may be taken by a member, and the cancel job needs one.
    await hotel.start({ concurrency: 2 });
    await cancel(hotel);
    await hotel.undoneOnce();
    hotel.completeLate();
    await hotel.undoneTwice();

    expect([hotel.state(), await world.notes(), world.log.troubles]).toEqual([nothingLeft, [], []]);
  });

  test('its queued members never start', async () => {
    const hotel = await bookingsOf(world, request => !request.startsWith('charge'));
    await hotel.book('b-1', ['101', '102', '103']);
    const first = await hotel.start({ concurrency: 1, drainTimeout: 1 });
    await until(() => hotel.late.length === 1);
    await first.stop();

    await hotel.withdraw('b-1');
    await hotel.start({ concurrency: 1 });
    await hotel.undoneOnce();

    expect(hotel.late).toHaveLength(1);
  });

  test('a customer who books the same room again keeps it', async () => {
    const hotel = await bookingsOf(world, request => request === '102 :b-1');
    await hotel.book('b-1', ['101', '102']);
    await hotel.start();
    await until(() => hotel.late.length === 1 && '101' in hotel.state().rooms);
    await hotel.withdraw('b-1');
    await hotel.undoneOnce();

    await hotel.book('b-2', ['101']);
    await until(async () => (await world.stateOf('b-2')) === 'succeeded');
    hotel.completeLate();
    await hotel.undoneTwice();

    expect(hotel.state()).toEqual({ charged: [':b-2'], refunds: [':b-1'], rooms: { 101: ':b-2' } });
  });

  test("a booking that is sold out is undone too, and can't be retried", async () => {
    const hotel = await bookingsOf(world);
    await hotel.book('b-1', ['101', 'taken']);
    await hotel.start();

    await hotel.undoneOnce();
    await hotel.undoneTwice();

    expect([hotel.state(), await world.stateOf('b-1')]).toEqual([nothingLeft, 'cancelled']);
    await expect(world.jobs.resurrect('b-1')).rejects.toThrow('redo');
  });

  test("a retry of an undone booking's failed member reserves no room", async () => {
    const hotel = await bookingsOf(world);
    hotel.refused.add('102 :b-1');
    await hotel.book('b-1', ['101', '102']);
    await hotel.start();
    await hotel.undoneOnce();
    await hotel.undoneTwice();

    hotel.refused.clear();
    expect(await world.jobs.deadLetters.resurrect({}, { limit: 'all' })).toMatchObject({ affected: 0 });
    const [member] = (await world.jobs.admin.list({ batchOf: 'b-1', states: ['cancelled'] })).jobs;
    expect(await world.jobs.resurrect(member!.id)).toBe('queued');
    await hotel.undoneTwice();

    expect(hotel.state()).toEqual(nothingLeft);
  });

  test("a failed booking is undone by its withdrawal, also if that is repeated, and can't be retried", async () => {
    const hotel = await bookingsOf(world);
    hotel.refused.add('charge :b-1');
    await hotel.book('b-1', ['101']);
    await hotel.start();
    await until(async () => (await world.stateOf('b-1')) === 'failed');
    hotel.refused.clear();

    const withdrawals = [await hotel.withdraw('b-1'), await hotel.withdraw('b-1')];
    await hotel.undoneOnce();
    await hotel.undoneTwice();

    expect(withdrawals).toMatchObject([{ outcome: 'processed' }, { outcome: 'processed' }]);
    expect([hotel.state(), await world.stateOf('b-1')]).toEqual([nothingLeft, 'cancelled']);
    await expect(world.jobs.resurrect('b-1')).rejects.toThrow('redo');
  });

  test("a failure job that cancels the booking undoes it, and it can't be retried", async () => {
    const hotel = await bookingsOf(world, undefined, true);
    hotel.refused.add('charge :b-1');
    await hotel.book('b-1', ['101']);
    await hotel.start();

    await hotel.undoneOnce();
    await hotel.undoneTwice();

    expect([hotel.state(), await world.stateOf('b-1')]).toEqual([nothingLeft, 'cancelled']);
    await expect(world.jobs.resurrect('b-1')).rejects.toThrow('redo');
  });

  test('a withdrawal that overtakes its booking is retried', async () => {
    const hotel = await bookingsOf(world);

    expect(await hotel.withdraw('b-1')).toMatchObject({ outcome: 'failed' });
  });

  test("`eraseJobsOf()` of docs/retention.md lets a compensation's refunds run, however often it is called", async () => {
    const { jobs } = world;
    const [scope, refunded] = ['acme', [] as number[]];
    const refund = defineJob<number>()({ name: 'refund', queue: 'refunds' });
    const undo = defineJob<null>()({ name: 'undo' });
    const group = defineWorkflow<null>()({ name: 'group', steps: ['wait'], onCancel: undo });
    const handlers = [
      jobs.handler(group, job => job.sleep('wait', '9d')),
      jobs.handler(undo, async () => void (await jobs.submit([1, 2, 3].map(n => refund.create(n, { scope }))))),
    ];
    const code = sampleWith('docs/retention.md', 'eraseJobsOf');
    const erase = await runSample<() => Promise<boolean>>(code, { jobs }, `() => eraseJobsOf('${scope}', 'ops')`);
    await jobs.submit(group.create(null, { scope }));
    await world.drain(...handlers);

    expect([await erase(), await erase()]).toEqual([false, false]);
    await world.drain(...handlers);
    expect(await erase()).toBe(false);
    await world.drain(jobs.handler(refund, () => Promise.reject(new PermanentError('The bank is down.'))));
    await expect(erase()).rejects.toThrow('retry the refunds');
    await jobs.deadLetters.resurrect({ queues: ['refunds'] }, { limit: 'all' });
    await world.drain(jobs.handler(refund, job => void refunded.push(job.payload)));

    expect([refunded.sort(), await erase()]).toEqual([[1, 2, 3], true]);
  });
});
