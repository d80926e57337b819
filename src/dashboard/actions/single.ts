import type { Control } from '../../index.ts';
import { keyOf } from '../job-in-address.ts';
import type { ActionName } from '../rules.ts';
import { good, warn, type Action, type Answer, type Done } from './action.ts';

const gone = warn('The job no longer exists.');
const unfinished = warn('The job hasn’t finished yet. Nothing was changed.');

const ofReturn = {
  queued: good('The job was requeued.'),
  awaiting: good('The job will run again when its parent jobs have succeeded.'),
  succeeded: warn('The job has already succeeded. Nothing was changed.'),
  parents_not_succeeded: warn('A parent job failed or was cancelled. Retry the parent, including its dependent jobs.'),
  not_finished: unfinished,
  not_found: gone,
} as const;

/** Retries a job with new attempts, or with its remaining attempts. */
export const retry = onJob('retry', {
  answers: { ...ofReturn, no_starts_left: warn('The job has no attempts left. Retry it with new attempts.') },
  act: (jobs, id, form, actor) => {
    const how = { actor, children: form.get('children') === 'yes' };
    return form.get('budget') === 'rest' ? jobs.retry(id, how) : jobs.resurrect(id, how);
  },
});

export const runNow = onJob('run-now', {
  answers: {
    due: good('The job is due now and will start in queue order.'),
    not_queued: warn('The job is no longer queued.'),
    not_found: gone,
  },
  act: (jobs, id, _, actor) => jobs.runNow(id, { actor }),
});

export const cancel = onJob('cancel', {
  answers: {
    cancelled: good('The job was cancelled and won’t start.'),
    requested: good('Cancellation requested. The job stops when its handler reacts to the abort signal.'),
    finished: warn('The job has already finished.'),
    not_found: gone,
  },
  act: (jobs, id, form, actor) => {
    const reason = form.get('reason')?.trim();
    return jobs.cancel(id, { actor, ...(reason && { reason }) });
  },
});

export const markSucceeded = onJob('mark-succeeded', {
  answers: {
    succeeded: good(
      'The job was marked as succeeded. Dependent jobs that are still awaiting it can start; cancelled ones stay cancelled until you retry them.',
    ),
    cancelled: warn('The job was cancelled and can’t be marked as succeeded.'),
    not_finished: unfinished,
    not_found: gone,
  },
  act: (jobs, id, _, actor) => jobs.markSucceeded(id, { actor }),
});

export const purge: Action = {
  answers: {
    purged: good('The job was deleted, with its payload, attempts and errors.'),
    kept: warn('The job wasn’t deleted: it hasn’t finished, or another job depends on it.'),
  },
  run: async (context, form) => {
    const { scope, id } = keyOf(context);
    const isTyped = form.get('confirmed') === 'yes';
    const { affected } = isTyped
      ? await context.reach.in(scope).purge({ ids: [id] }, { limit: 1, actor: context.access.actor })
      : { affected: 0 };

    return affected === 1
      ? { to: { page: 'jobs' }, answer: 'purge.purged' }
      : { to: { page: 'job', scope, id }, answer: 'purge.kept' };
  },
};

interface OnJob<Told extends string> {
  readonly answers: Readonly<Record<Told, Answer>>;
  readonly act: (jobs: Control, id: string, form: URLSearchParams, actor: string) => Promise<Told>;
}

/** Creates an action on the job that the page's URL identifies. */
function onJob<Told extends string>(name: ActionName, { answers, act }: OnJob<Told>): Action {
  return {
    answers,
    run: async (context, form): Promise<Done> => {
      const { scope, id } = keyOf(context);
      const told = await act(context.reach.in(scope), id, form, context.access.actor);
      return { to: { page: 'job', scope, id }, answer: `${name}.${told}` };
    },
  };
}
