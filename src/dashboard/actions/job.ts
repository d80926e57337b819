import type { Control } from '../../index.ts';
import { asCompensated } from '../../admin/operator/queries/compensated.ts';
import { cancelOrWithdraw, stepsOf } from '../../admin/operator/queries/job.ts';
import { jobKeyFromUrl } from '../pages/page.ts';
import { invalidValue } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import { successNotice, warningNotice, type Action, type ResultNotice, type ActionResult } from './action.ts';

const notFound = warningNotice('The job no longer exists.');
const unfinished = warningNotice('The job hasn’t finished yet. Nothing was changed.');

export const compensatedNotice = warningNotice(
  'Nothing was changed, because the workflow’s onCancel job may have undone its steps. Make a copy or, when that job has succeeded, select every undone step to redo.',
);

export const duplicateNotice = warningNotice(
  'Another job has its dedupe key, so nothing was changed. Cancel one of them.',
);

const requeueNotices = {
  duplicate: duplicateNotice,
  queued: successNotice('The job was requeued.'),
  awaiting: successNotice('The job will run again when its parent jobs have succeeded.'),
  succeeded: warningNotice('The job has already succeeded. Nothing was changed.'),
  parents_not_succeeded: warningNotice('A parent job failed or was cancelled. Retry the parent.'),
  not_finished: unfinished,
  not_found: notFound,
} as const;

/** Retries a job with a new set of attempts, or with only its unused ones if the form sends `budget=rest`. */
export const retry = jobAction('retry', {
  notices: {
    ...requeueNotices,
    no_starts_left: warningNotice('The job has no attempts left. Retry it with new attempts.'),
    redo_needs_attempts: warningNotice('Steps can be redone only with new attempts. Nothing was changed.'),
    changed: warningNotice('The job has changed since you opened it. Nothing was changed. Select the steps again.'),
    compensated: compensatedNotice,
  },
  act: (jobs, id, form, actor) => requeue(jobs, id, form, actor).catch(asCompensated),
});

async function requeue(jobs: Control, id: string, form: URLSearchParams, actor: string) {
  const options = { actor, children: form.get('children') !== 'no' };
  const keepsBudget = form.get('budget') === 'rest';
  if (!form.has('redo')) {
    return keepsBudget ? jobs.retry(id, options) : jobs.resurrect(id, options);
  }
  if (keepsBudget) {
    return 'redo_needs_attempts';
  }

  const redo = await stepsToRedo(jobs, id, form);
  return redo === null ? 'changed' : jobs.resurrect(id, { ...options, redo });
}

/**
 * The names of the steps whose numbers the form sends. Null if the job has changed since the form was rendered, because
 * the numbers may then mean other steps. The job is read last, so that its revision vouches for the steps.
 *
 * @throws BadRequestError
 */
async function stepsToRedo(jobs: Control, id: string, form: URLSearchParams): Promise<string[] | null> {
  const steps = await stepsOf(jobs, id);
  const job = await jobs.get(id);
  if (job === null || form.get('revision') !== String(job.revision)) {
    return null;
  }

  return [...new Set(form.getAll('redo'))].map(number => {
    const step = steps[Number(number) - 1];
    if (!step?.isStored) {
      throw invalidValue('step', number, 'Select the steps on the job’s page again.');
    }
    return step.name;
  });
}

export const runNow = jobAction('run-now', {
  notices: {
    due: successNotice('The job is due now and will start in queue order.'),
    not_queued: warningNotice('The job is no longer queued.'),
    not_found: notFound,
  },
  act: (jobs, id, _, actor) => jobs.runNow(id, { actor }),
});

export const cancel = jobAction('cancel', {
  notices: {
    cancelled: successNotice('The job was cancelled and won’t start.'),
    requested: successNotice('Cancellation requested. The job stops when its handler reacts to the abort signal.'),
    withdrawn: successNotice('The job was cancelled, but its work may have been done.'),
    finished: warningNotice('The job has already finished.'),
    not_found: notFound,
  },
  act: (jobs, id, form, actor) => {
    const reason = form.get('reason')?.trim();
    return cancelOrWithdraw(jobs, id, { actor, ...(reason && { reason }) });
  },
});

export const markSucceeded = jobAction('mark-succeeded', {
  notices: {
    succeeded: successNotice('The job was marked as succeeded. Its dependent jobs can start.'),
    cancelled: warningNotice('The job was cancelled and can’t be marked as succeeded.'),
    not_finished: unfinished,
    not_found: notFound,
  },
  act: (jobs, id, _, actor) => jobs.markSucceeded(id, { actor }),
});

export const purge: Action = {
  notices: {
    purged: successNotice('The job was deleted, with its payload, attempts and errors.'),
    kept: warningNotice('The job wasn’t deleted: it hasn’t finished, or another job depends on it.'),
  },
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const isConfirmed = form.get('confirmed') === 'yes';
    const { affected } = isConfirmed
      ? await context.authorized.in(scope).purge({ ids: [id] }, { limit: 1, actor: context.access.actor })
      : { affected: 0 };

    return affected === 1
      ? { to: { page: 'jobs' }, code: 'purge.purged' }
      : { to: { page: 'job', scope, id }, code: 'purge.kept' };
  },
};

interface JobActionOptions<Code extends string> {
  readonly notices: Readonly<Record<Code, ResultNotice>>;
  readonly act: (jobs: Control, id: string, form: URLSearchParams, actor: string) => Promise<Code>;
}

/** Creates an action on the job that the page's URL identifies. */
function jobAction<Code extends string>(name: ActionName, { notices, act }: JobActionOptions<Code>): Action {
  return {
    notices,
    run: async (context, form): Promise<ActionResult> => {
      const { scope, id } = jobKeyFromUrl(context);
      const result = await act(context.authorized.in(scope), id, form, context.access.actor);
      return { to: { page: 'job', scope, id }, code: `${name}.${result}` };
    },
  };
}
