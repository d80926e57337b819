import type { JobChanges } from '../../admin/operator/shown/changes.ts';
import type { JobKey } from '../../index.ts';
import { BadRequestError } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import { successNotice, warningNotice, type Action, type ResultNotice, type ActionResult } from './action.ts';

const notFound = warningNotice('The recurring job no longer exists.');

export const runRecurring = recurringAction(
  'run-recurring',
  successNotice('The recurring job enqueued this job.'),
  async (recurring, { scope, id }, actor) => {
    const job = await recurring.runNow(id, { actor });
    return job === null ? null : { page: 'job', scope, id: job.id };
  },
);

export const pauseRecurring = recurringAction(
  'pause-recurring',
  successNotice('The recurring job is paused and enqueues no more jobs.'),
  async (recurring, { id }, actor) => ((await recurring.pause(id, { actor })) ? { page: 'recurring' } : null),
);

export const resumeRecurring = recurringAction(
  'resume-recurring',
  successNotice('The recurring job resumes at its next occurrence. Missed occurrences are skipped.'),
  async (recurring, { id }, actor) => ((await recurring.resume(id, { actor })) ? { page: 'recurring' } : null),
);

/** Returns the redirect target, or null if the recurring job no longer exists. */
type Change = (recurring: JobChanges['recurring'], key: JobKey, actor: string) => Promise<ActionResult['to'] | null>;

function recurringAction(name: ActionName, done: ResultNotice, change: Change): Action {
  return {
    notices: { done, gone: notFound },
    run: async ({ authorized, access }, form) => {
      const [scope, id] = [form.get('scope'), form.get('id')];
      if (scope === null || id === null) {
        throw new BadRequestError('Missing form field "scope" or "id".');
      }

      const to = await change(authorized.in(scope).recurring, { scope, id }, access.actor);
      return {
        to: to ?? { page: 'recurring' },
        code: `${name}.${to ? 'done' : 'gone'}`,
        target: `Recurring job ${id}`,
      };
    },
  };
}
