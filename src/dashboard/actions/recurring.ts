import type { JobKey, RecurringControl } from '../../index.ts';
import { BadRequestError } from '../refusals.ts';
import type { ActionName } from '../rules.ts';
import { good, warn, type Action, type Answer, type Done } from './action.ts';

const gone = warn('The recurring job no longer exists.');

export const runRecurring = onRecurring(
  'run-recurring',
  good('The recurring job enqueued this job.'),
  async (recurring, { scope, id }, actor) => {
    const job = await recurring.runNow(id, { actor });
    return job === null ? null : { page: 'job', scope, id: job.id };
  },
);

export const pauseRecurring = onRecurring(
  'pause-recurring',
  good('The recurring job is paused and enqueues no more jobs.'),
  async (recurring, { id }, actor) => ((await recurring.pause(id, { actor })) ? { page: 'recurring' } : null),
);

export const resumeRecurring = onRecurring(
  'resume-recurring',
  good('The recurring job resumes at its next occurrence. Missed occurrences are skipped.'),
  async (recurring, { id }, actor) => ((await recurring.resume(id, { actor })) ? { page: 'recurring' } : null),
);

/** Returns the redirect target, or null if the recurring job no longer exists. */
type Change = (recurring: RecurringControl, key: JobKey, actor: string) => Promise<Done['to'] | null>;

function onRecurring(name: ActionName, done: Answer, change: Change): Action {
  return {
    answers: { done, gone },
    run: async ({ reach, access }, form) => {
      const [scope, id] = [form.get('scope'), form.get('id')];
      if (scope === null || id === null) {
        throw new BadRequestError('Missing form field "scope" or "id".');
      }

      const to = await change(reach.in(scope).recurring, { scope, id }, access.actor);
      return to === null ? { to: { page: 'recurring' }, answer: `${name}.gone` } : { to, answer: `${name}.done` };
    },
  };
}
