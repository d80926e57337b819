import { once } from 'node:events';
import type * as Library from '../../src/index.ts';

export type App = ReturnType<typeof appOf>;

/** What the call to the bank does. */
type Charge = 'returns' | 'throws' | 'is cancelled';

/** A workflow with `onCancel` and a batch. Arguments and results are JSON. */
export function appOf({ defineJob, defineWorkflow }: typeof Library, jobs: Library.Jobs) {
  const calls: string[] = [];
  const undo = defineJob<null>()({ name: 'undo', maxAttempts: 1 });
  const room = defineJob<null>()({ name: 'room' });
  const trip = defineWorkflow<null>()({ name: 'trip', steps: ['quote', 'charge', 'stage', 'rooms'], onCancel: undo });

  const handlersOf = (charge: Charge, options?: Library.StepOptions) => ({
    trip: jobs.handler(trip, async job => {
      await job.step('quote', () => job.signal.throwIfAborted());
      const callBank = async () => {
        calls.push('charge');
        if (charge === 'throws') throw new Error('The bank is down.');
        if (charge === 'is cancelled') await Promise.all([once(job.signal, 'abort'), jobs.cancel(job.id)]);
        return 'ch-1';
      };
      await job.step('charge', callBank, options);
      await job.transactionalStep('stage', em => job.stageBatch(em, 'rooms', [room.create(null, { id: 'room' })]));
      await job.waitForBatch('rooms', { timeout: '1d' });
    }),
    room: jobs.handler(room, () => void calls.push('reserve')),
    undo: jobs.handler(undo, async ({ failure }) => {
      const charged = (await jobs.steps(failure!.id, { payload: true })).find(({ name }) => name === 'charge');
      calls.push(`undo ${charged?.valueText}`);
    }),
  });

  return {
    submit: async () => void (await jobs.submit(trip.create(null, { id: 'trip' }))),
    cancel: () => jobs.cancel('trip'),
    cancelWorkflow: () => jobs.cancelWorkflow('trip'),
    /** Kills the process when the workflow's cancellation has committed, before that of its members. */
    crashInCancel: () => {
      jobs.events.subscribe(({ event }) => void (event === 'cancel_requested' && process.kill(process.pid, 'SIGKILL')));
      return jobs.cancel('trip');
    },
    /** Runs the due jobs of these names, and returns their calls. */
    run: async (names: Array<'trip' | 'room' | 'undo'>, charge: Charge = 'returns', options?: Library.StepOptions) => {
      const handlers = handlersOf(charge, options);
      await jobs.executor({ handlers: names.map(name => handlers[name]) }).runUntilIdle();
      return calls.splice(0);
    },
  };
}
