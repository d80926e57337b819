import type { JobChanges } from '../../admin/operator/shown/changes.ts';
import type { JobKey } from '../../index.ts';
import { BadRequestError } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import {
  pauseState,
  successNotice,
  warningNotice,
  type Action,
  type FormState,
  type ResultNotice,
  type ActionResult,
} from './action.ts';

const notFound = warningNotice('The recurring job no longer exists.');
const changed = warningNotice('It has enqueued a job since you opened the page, so no other was enqueued.');

export const runRecurring = recurringAction(
  'run-recurring',
  { fields: ['lastJob'] },
  successNotice('The recurring job enqueued this job.'),
  async (recurring, { scope, id }, actor) => {
    const job = await recurring.runNow(id, { actor });
    return job === null ? null : { page: 'job', scope, id: job.id };
  },
);

export const pauseRecurring = recurringAction(
  'pause-recurring',
  pauseState,
  successNotice('The recurring job is paused and enqueues no more jobs.'),
  async (recurring, { id }, actor) => ((await recurring.pause(id, { actor })) ? { page: 'recurring' } : null),
);

export const resumeRecurring = recurringAction(
  'resume-recurring',
  pauseState,
  successNotice('The recurring job resumes at its next occurrence. Missed occurrences are skipped.'),
  async (recurring, { id }, actor) => ((await recurring.resume(id, { actor })) ? { page: 'recurring' } : null),
);

/** Returns the redirect target, or null if the recurring job no longer exists. */
type Change = (recurring: JobChanges['recurring'], key: JobKey, actor: string) => Promise<ActionResult['to'] | null>;

function recurringAction(name: ActionName, state: FormState, done: ResultNotice, change: Change): Action {
  return {
    state,
    notices: { done, gone: notFound, changed },
    run: async ({ authorized, shown, access }, form) => {
      const [scope, id] = [form.get('scope'), form.get('id')];
      if (scope === null || id === null) {
        throw new BadRequestError('Missing form field "scope" or "id".');
      }

      const target = `Recurring job ${id}${scope && ` in scope ${scope}`}`;
      const listed = form.has('lastJob') ? (await shown.recurring(scope)).recurring : [];
      const lastJobId = listed.find(each => each.id === id)?.lastJobId;
      if (lastJobId && lastJobId !== form.get('lastJob')) {
        return { to: { page: 'job', scope, id: lastJobId }, code: `${name}.changed`, target };
      }

      const to = await change(authorized.in(scope).recurring, { scope, id }, access.actor);
      return { to: to ?? { page: 'recurring' }, code: `${name}.${to ? 'done' : 'gone'}`, target };
    },
  };
}
