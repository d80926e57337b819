import { onlyIfMatching } from '../../core/internal-api/keys.ts';
import type { JobChanges } from '../../admin/operator/shown/changes.ts';
import type { ShownJob } from '../../admin/operator/shown/shown-to.ts';
import type { BoundedCount, JobFilter } from '../../index.ts';
import { asCompensated } from '../../admin/operator/queries/compensated.ts';
import { cancelOrWithdraw } from '../../admin/operator/queries/job.ts';
import { jobKeyFromUrl } from '../pages/page.ts';
import { invalidValue } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import {
  jobResult,
  successNotice,
  warningNotice,
  type Action,
  type ResultNotice,
  type ActionResult,
} from './action.ts';

const notFound = warningNotice('The job no longer exists.');
export const changedNotice = warningNotice(
  'The job has changed since you opened it. Nothing was changed. Check its current state.',
);
const unfinished = warningNotice('The job hasn’t finished yet. Nothing was changed.');

export const compensatedNotice = warningNotice(
  'Nothing was changed, because the workflow’s onCancel job may have undone its steps. Make a copy or, when that job has succeeded, select every undone step to redo.',
);

export const duplicateNotice = warningNotice(
  'Another job has its dedupe key, so nothing was changed. Cancel one of them.',
);

const requeueNotices = {
  duplicate: duplicateNotice,
  queued: successNotice('The job was requeued{dependents}.'),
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
    redo_widens: warningNotice(
      'Nothing was changed, because a step without a suffix can be redone only with all steps of its name that have one. Select those too, if they should run again.',
    ),
    compensated: compensatedNotice,
  },
  requeues: true,
  act: (jobs, id, form, by) => requeue(jobs, id, form, by).catch(asCompensated),
});

async function requeue(jobs: JobChanges, id: string, form: URLSearchParams, { actor, onlyIf }: By) {
  const options = { actor, [onlyIfMatching]: onlyIf, children: form.get('children') !== 'no' };
  const keepsBudget = form.get('budget') === 'rest';
  if (!form.has('redo')) {
    return keepsBudget ? jobs.retry(id, options) : jobs.resurrect(id, options);
  }
  if (keepsBudget) {
    return 'redo_needs_attempts';
  }

  const numbers = [...new Set(form.getAll('redo'))];
  const answer = await jobs.redo(id, numbers.map(Number), Number(form.get('revision') ?? NaN), options);
  if (answer === 'no_step') {
    throw invalidValue('step', numbers.join(', '), 'Select the steps on the job’s page again.');
  }
  return answer;
}

export const runNow = jobAction('run-now', {
  notices: {
    due: successNotice('The job is due now and will start in queue order.'),
    not_queued: warningNotice('The job is no longer queued.'),
    not_found: notFound,
  },
  act: (jobs, id, _, by) => jobs.runNow(id, by),
});

export const cancel = jobAction('cancel', {
  notices: {
    cancelled: successNotice('The job was cancelled and won’t start.'),
    requested: successNotice('Cancellation requested. The job stops when its handler reacts to the abort signal.'),
    withdrawn: successNotice('The job was cancelled, but its work may have been done.'),
    finished: warningNotice('The job has already finished.'),
    not_found: notFound,
  },
  act: (jobs, id, form, { actor, onlyIf }) => {
    const reason = form.get('reason')?.trim();
    const options = { actor, [onlyIfMatching]: onlyIf, ...(reason && { reason }) };
    return cancelOrWithdraw(jobs, id, options);
  },
});

export const markSucceeded = jobAction('mark-succeeded', {
  notices: {
    succeeded: successNotice('The job was marked as succeeded. Its dependent jobs can start.'),
    cancelled: warningNotice('The job was cancelled and can’t be marked as succeeded.'),
    not_finished: unfinished,
    not_found: notFound,
  },
  act: (jobs, id, _, by) => jobs.markSucceeded(id, by),
});

export const purge = jobAction('purge', {
  notices: {
    purged: successNotice('The job was deleted, with its payload, attempts and errors.'),
    kept: warningNotice('The job wasn’t deleted: it hasn’t finished, or another job depends on it.'),
    not_found: notFound,
  },
  act: async (jobs, id, form, { actor, onlyIf }) => {
    const isConfirmed = form.get('confirmed') === 'yes';
    const filter = { ids: [id], ...onlyIf };
    return isConfirmed && (await jobs.purge(filter, { limit: 1, actor })).affected === 1 ? 'purged' : 'kept';
  },
});

interface By {
  readonly actor: string;
  readonly onlyIf?: JobFilter | undefined;
}

interface JobActionOptions<Code extends string> {
  readonly notices: Readonly<Record<Code, ResultNotice>>;
  /** Whether it may requeue dependent jobs too. */
  readonly requeues?: boolean;
  readonly act: (jobs: JobChanges, id: string, form: URLSearchParams, by: By) => Promise<NoInfer<Code> | 'changed'>;
}

/** Creates an action on the job that the page's URL identifies. A `revision` or `stoppedAt` limits it to that state. */
function jobAction<Code extends string>(name: ActionName, { notices, requeues, act }: JobActionOptions<Code>): Action {
  return {
    notices: { ...notices, changed: changedNotice },
    state: { fields: ['revision', 'stoppedAt'] },
    run: async (context, form): Promise<ActionResult> => {
      const key = jobKeyFromUrl(context);
      const jobs = context.authorized.in(key.scope);
      const job = form.has('revision') || form.has('stoppedAt') ? await jobs.get(key.id) : undefined;
      const current = form.has('revision') ? job?.revision : job?.finishedAt?.getTime();
      if (job !== undefined && String(current) !== (form.get('revision') ?? form.get('stoppedAt'))) {
        return jobResult(key, `${name}.${job === null ? 'not_found' : 'changed'}`);
      }

      const onlyIf = job ? sameOutcomeAs(job) : undefined;
      const countRequeued = requeues ? await requeuedDependents(jobs, key.id) : undefined;
      const code: string = await act(jobs, key.id, form, { actor: context.access.actor, onlyIf });
      const result = jobResult(key, `${name}.${onlyIf && code === 'not_found' ? 'changed' : code}`);
      return code === 'purged'
        ? { ...result, to: { page: 'jobs' } }
        : { ...result, dependents: await countRequeued?.() };
    },
  };
}

/** Call it before a retry, and its result afterwards, because a retry's answer leaves out the dependent jobs. */
export async function requeuedDependents(jobs: JobChanges, id: string): Promise<() => Promise<BoundedCount>> {
  const { count, isMore } = await jobs.cancelledDependents(id);
  return async () => ({ count: count && Math.max(count - (await jobs.cancelledDependents(id)).count, 0), isMore });
}

/** Matches a finished job until it is requeued, which may happen between the check of its revision and the write. */
export function sameOutcomeAs({ state, finishedAt }: Pick<ShownJob, 'state' | 'finishedAt'>): JobFilter | undefined {
  // Add 1 ms, because stored times have microseconds.
  return finishedAt === null ? undefined : { states: [state], finishedBefore: new Date(finishedAt.getTime() + 1) };
}
