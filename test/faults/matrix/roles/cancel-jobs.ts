import { setTimeout as delay } from 'node:timers/promises';
import type { App, Flaw, Role } from '../contracts.ts';
import { definitionsOf, failureHandlerOf, role as failureJobs } from './failure-jobs.ts';

/**
 * An item is a workflow that is cancelled while it runs or waits, and is done when its cancel job has committed an effect.
 * Faults strike between the insert of a cancel job and its commit. A waiting one is cancelled together with an owner that
 * has no cancel job, so that only maintenance can reach that owner's member after a kill.
 */
export const role: Role = {
  ...failureJobs,
  name: 'cancel jobs',
  isSampled: false,
  flaws: { 'kills, not repeatable': /executors_lapsed/, slow: null },

  create: app => {
    const { library, jobs } = app;
    const { work, cancel, owner, member } = workflowsOf(library);
    const workHandler = jobs.handler(work, async job => {
      const { flaw, waits } = job.payload;
      await job.step('charge', () => {});
      if (waits) await job.waitForSignal('paid', { timeout: '1d' });

      await jobs.cancel(job.id);
      if (flaw?.startsWith('kills')) process.kill(process.pid, 'SIGKILL');
      // It ignores the abort, so that a kill leaves the cancel job to recovery.
      await delay(flaw === 'slow' ? 150_000 : 2000);
    });
    const cancelHandler = jobs.handler(cancel, async job => {
      const { id } = job.payload;
      const hasBegun = (await jobs.get(id))!.attemptCount > 0 && (await jobs.get(`${id}:member`)) !== null;
      if (!hasBegun) throw new library.SnoozeError('5s');
      await job.transactional(async em => {
        await jobs.in(em).cancel(`${id}:owner`);
        await jobs.in(em).cancel(id);
      });
    });
    const ownerHandler = jobs.handler(owner, async job => {
      const members = [member.create(null, { id: `${job.payload.id}:member`, notBefore: new Date('2100-01-01') })];
      await job.transactionalStep('stage', em => job.stageBatch(em, 'members', members));
      await job.waitForBatch('members', { timeout: '1d' });
    });

    return jobs.executor({ handlers: [workHandler, cancelHandler, ownerHandler, failureHandlerOf(app)] });
  },

  add: async (cell, ids, flaw) => {
    const { work, cancel, owner } = workflowsOf(cell.library);
    await cell.jobs.submit(
      ids.flatMap((id, index) => {
        const waits = flaw === null && index % 2 === 0;
        const others = [owner.create({ id }, { id: `${id}:owner` }), cancel.create({ id }, { delay: '1s' })];
        return [work.create({ flaw, waits }, { id }), ...(waits ? others : [])];
      }),
    );
  },

  states: async cell => {
    const states = new Map(await failureJobs.states(cell));
    const left = `select id from durable_job where name = 'member' and state <> 'cancelled'`;
    for (const { id } of await cell.sql<{ id: string }>(left)) states.set(id.replace(/:member$/, ''), 'pending');

    return states;
  },

  audit: async cell => {
    const others = await cell.sql<{ id: string }>(
      `select id from durable_job where name = 'work' and state <> 'cancelled'`,
    );
    return [...(await failureJobs.audit(cell)), ...others.map(({ id }) => `${id} is not cancelled`)];
  },
};

function workflowsOf(library: App['library']) {
  return {
    cancel: library.defineJob<{ id: string }>()({ name: 'cancel', onInterrupt: 'requeue' }),
    member: library.defineJob<null>()({ name: 'member' }),
    owner: library.defineWorkflow<{ id: string }>()({ name: 'owner', steps: ['stage', 'members'] }),
    work: library.defineWorkflow<{ flaw: Flaw | null; waits: boolean }>()({
      name: 'work',
      steps: ['charge'],
      signals: { paid: true },
      onCancel: definitionsOf(library).failed,
    }),
  };
}
