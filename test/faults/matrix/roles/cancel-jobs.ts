import { setTimeout as delay } from 'node:timers/promises';
import type { App, Flaw, Role } from '../contracts.ts';
import { definitionsOf, failureHandlerOf, role as failureJobs } from './failure-jobs.ts';

/**
 * An item is a workflow that is cancelled while it runs or waits, and is done when its cancel job has committed an effect.
 * Faults strike between the insert of a cancel job and its commit.
 */
export const role: Role = {
  ...failureJobs,
  name: 'cancel jobs',
  isSampled: false,
  flaws: { 'kills, not repeatable': /executors_lapsed/, slow: null },

  create: app => {
    const { library, jobs } = app;
    const { work, cancel } = workflowsOf(library);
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
      if ((await jobs.get(id))!.attemptCount === 0) throw new library.SnoozeError('5s');
      await job.transactional(em => jobs.in(em).cancel(id));
    });

    return jobs.executor({ handlers: [workHandler, cancelHandler, failureHandlerOf(app)] });
  },

  add: async (cell, ids, flaw) => {
    const { work, cancel } = workflowsOf(cell.library);
    await cell.jobs.submit(
      ids.flatMap((id, index) => {
        const waits = flaw === null && index % 2 === 0;
        return [work.create({ flaw, waits }, { id }), ...(waits ? [cancel.create({ id }, { delay: '1s' })] : [])];
      }),
    );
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
    work: library.defineWorkflow<{ flaw: Flaw | null; waits: boolean }>()({
      name: 'work',
      steps: ['charge'],
      signals: { paid: true },
      onCancel: definitionsOf(library).failed,
    }),
  };
}
