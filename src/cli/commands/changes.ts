import { asCompensated } from '../../admin/operator/queries/compensated.ts';
import { cancelOrWithdraw } from '../../admin/operator/queries/job.ts';
import { activeStates, finishedStates, jobStates, type BulkAnswer, type BulkOptions } from '../../index.ts';
import { usageError } from '../cli-error.ts';
import type { Options, OptionValues } from '../options/option.ts';
import type { ScopedActions } from './actions.ts';
import type { Change } from './change-jobs.ts';
import type { Invocation } from './command.ts';
import { deadLetterFilter, deadLetterStates, groupOption, type Selection } from './failure-group.ts';

const notFound = { not_found: 'was not found' };
const requeueResults = {
  queued: '✓ is queued',
  awaiting: '✓ is awaiting its parent jobs',
  not_finished: "hasn't finished: cancel it first, or wait until it finishes",
  succeeded: 'has already succeeded',
  parents_not_succeeded: "depends on jobs that haven't succeeded: retry those first",
  no_starts_left: 'has no attempts left: use `--attempts new`',
  duplicate: 'is a duplicate: another job has its dedupe key, so cancel one of them',
  compensated: 'has had its onCancel job: use `run-again --force`, or `retry --redo` for every step that was undone',
  ...notFound,
};
const childrenOption: Options = {
  alone: { summary: "Doesn't requeue the dependent jobs that were cancelled as a result." },
};

function withChildren(values: OptionValues) {
  return values.has('alone') ? { children: false } : {};
}

/** Like the dashboard's Retry: with new attempts, unless the operator asks for the remaining ones. */
const retry: Change = {
  name: 'retry',
  summary: 'Retries jobs with new attempts, and requeues the dependent jobs that were cancelled as a result.',
  options: {
    ...groupOption,
    ...childrenOption,
    attempts: {
      value: 'WHICH',
      summary: '`new` (the default), or only the `remaining` ones. Required with --yes or without a terminal.',
    },
    redo: { value: 'STEP', isList: true, summary: 'Forgets this step, so that it runs again. Requires one job ID.' },
  },
  examples: ['retry order-77:charge', 'retry order-77 --redo labels', 'retry --name card.charge --since yesterday'],
  states: deadLetterStates,
  defaultStates: ['failed'],
  requeues: true,
  variantFor: retryFor,
  previewText: 'would be retried with new attempts',
  changeOne: (jobs, id, { actor, values }) => {
    const redo = values.list('redo');
    const options = { actor, ...withChildren(values) };

    return redo === undefined
      ? jobs.resurrect(id, options).catch(asCompensated)
      : jobs.resurrect(id, { ...options, redo });
  },
  resultTexts: requeueResults,
  changeMany: ({ jobs, values }, filter, options) =>
    jobs.deadLetters.resurrect(deadLetterFilter(filter), { ...options, ...withChildren(values) }),
  doneText: 'queued',
};

const retryWithRemaining: Change = {
  ...retry,
  previewText: 'would be retried with their remaining attempts',
  changeOne: (jobs, id, { actor, values }) => jobs.retry(id, { actor, ...withChildren(values) }).catch(asCompensated),
  changeMany: ({ jobs, values }, filter, options) =>
    jobs.deadLetters.retry(deadLetterFilter(filter), { ...options, ...withChildren(values) }),
  skippedText: 'skipped, no attempts left: use `--attempts new`',
};

/** @throws CliError */
function retryFor({ args, values, terminal }: Invocation): Change {
  if (values.has('redo') && args.length !== 1) {
    throw usageError('--redo requires exactly one job ID, for example: retry order-77 --redo labels');
  }
  // A script that runs regularly would retry the same jobs beyond any `maxAttempts`. `--redo` leaves no choice.
  const isScript = values.has('yes') || terminal.ask === null;
  if (isScript && !values.has('attempts') && !values.has('redo')) {
    throw usageError(
      'Nothing was changed. With --yes or without a terminal, add `--attempts new` to grant new attempts, or `--attempts remaining` to skip the jobs that have none left.',
    );
  }

  const attempts = values.text('attempts')?.trim().toLowerCase() ?? 'new';
  if (attempts !== 'new' && attempts !== 'remaining') {
    throw usageError(`Invalid --attempts "${values.text('attempts')}". Use one of: new, remaining.`);
  }
  if (attempts === 'remaining' && values.has('redo')) {
    throw usageError('Steps can be redone only with new attempts.');
  }

  return attempts === 'new' ? retry : retryWithRemaining;
}

const cancellableStates = jobStates.filter(state => state !== 'succeeded');

const cancel: Change = {
  name: 'cancel',
  summary: 'Cancels jobs. Failed and interrupted ones need an ID, --subject or --state.',
  options: { because: { value: 'TEXT', summary: 'The reason, which is stored with the job.' } },
  examples: ["cancel order-77:charge --because 'wrong month'", 'cancel --name report.build --state queued'],
  states: cancellableStates,
  defaultStates: activeStates,
  subjectStates: cancellableStates,
  previewText: 'would be cancelled',
  changeOne: (jobs, id, { actor, values }) => cancelOrWithdraw(jobs, id, { actor, ...cancelReasonOf(values) }),
  resultTexts: {
    cancelled: '✓ is cancelled',
    requested: '✓ is running: cancellation requested',
    withdrawn: '✓ is cancelled, but its work may have been done',
    finished: 'has already finished',
    ...notFound,
  },
  changeMany: ({ jobs, values }, filter, options) =>
    jobs.admin.cancelAll(filter, { ...options, ...cancelReasonOf(values) }),
  doneText: 'cancelled (for running jobs, cancellation was requested)',
};

function cancelReasonOf(values: OptionValues) {
  const reason = values.text('because');
  return reason === undefined ? {} : { reason };
}

const markSucceeded: Change = {
  name: 'mark-succeeded',
  summary: "Marks failed or interrupted jobs as succeeded. This can't be undone.",
  options: {
    ...groupOption,
    ...childrenOption,
    result: { value: 'TEXT', summary: 'The result to store in place of a return value from the handler.' },
  },
  examples: ['mark-succeeded order-4:charge --result charge/ch_17'],
  states: ['failed', 'interrupted'],
  defaultStates: ['interrupted'],
  previewText: 'would be permanently marked as succeeded',
  changeOne: (jobs, id, { actor, values }) =>
    jobs.markSucceeded(id, { actor, resultRef: values.text('result') ?? null, ...withChildren(values) }),
  resultTexts: {
    succeeded: '✓ is marked as succeeded',
    cancelled: "was cancelled and can't be marked as succeeded",
    not_finished: "hasn't finished",
    ...notFound,
  },
  changeMany: (invocation, filter, options) => {
    const { values } = invocation;
    const { group: _, ...onlyIf } = filter;
    return changeOneByOne(invocation, filter, options, async (scoped, id) => {
      const markOptions = {
        resultRef: values.text('result') ?? null,
        ...actorOf(options),
        ...withChildren(values),
        onlyIf,
      };
      return (await scoped.markSucceeded(id, markOptions)) === 'succeeded';
    });
  },
  doneText: 'marked as succeeded',
};

const purge: Change = {
  name: 'purge',
  summary: 'Deletes finished jobs, with their attempts and errors.',
  options: groupOption,
  examples: ['purge --state failed --before 7d', 'purge --scope acme --state succeeded,failed'],
  deletes: true,
  states: finishedStates,
  defaultStates: ['failed'],
  previewText: 'would be permanently deleted',
  changeOne: async (jobs, id, { actor }) => {
    const { affected } = await jobs.purge({ ids: [id] }, { limit: 1, actor });
    return affected === 1 ? 'purged' : 'kept';
  },
  resultTexts: { purged: '✓ is deleted', kept: "hasn't finished, or another job depends on it", ...notFound },
  changeMany: async ({ jobs }, filter, options) => {
    const { scope, ...others } = filter;
    if (scope !== undefined && filter.group === undefined) {
      return jobs.scope(scope).purge(others, options);
    }
    if (filter.states?.includes('succeeded')) {
      throw usageError(
        "Succeeded jobs can only be deleted one scope at a time: add --scope NAME, or --scope '' for jobs without a scope.",
      );
    }
    return jobs.deadLetters.purge(deadLetterFilter(filter), options);
  },
  doneText: 'deleted',
};

const runNow: Change = {
  name: 'run-now',
  summary: 'Makes queued jobs due now, including delayed jobs and pending retries.',
  options: {},
  examples: ['run-now order-77:charge', 'run-now --name mail.send'],
  states: ['queued'],
  previewText: 'would become due now',
  changeOne: (jobs, id, { actor }) => jobs.runNow(id, { actor }),
  resultTexts: { due: '✓ is due now', not_queued: "isn't queued", ...notFound },
  changeMany: (invocation, filter, options) => {
    return changeOneByOne(
      invocation,
      filter,
      options,
      async (scoped, id) => (await scoped.runNow(id, { ...actorOf(options), onlyIf: filter })) === 'due',
    );
  },
  doneText: 'due now',
};

function actorOf({ actor }: BulkOptions) {
  return actor === undefined ? {} : { actor };
}

export const changes: readonly Change[] = [retry, cancel, markSucceeded, purge, runNow];

const pageSize = 200;

/** Emulates a bulk call for an action that has none, newest job first. Jobs that can't be changed are skipped. */
async function changeOneByOne(
  { jobs, shown }: Invocation,
  filter: Selection,
  { limit, preview = false, onProgress }: BulkOptions,
  change: (jobs: ScopedActions, id: string) => Promise<boolean>,
): Promise<BulkAnswer> {
  const max = limit === 'all' ? Infinity : limit;
  const progress = { matched: 0, affected: 0 };
  let cursor: string | null | undefined;
  while (cursor !== null && progress.affected < max) {
    const page = await shown.list(null, filter, { limit: pageSize, ...(cursor !== undefined && { cursor }) });
    for (const { scope, id } of page.jobs.slice(0, max - progress.affected)) {
      progress.matched++;
      progress.affected += preview || (await change(jobs.scope(scope), id)) ? 1 : 0;
    }
    onProgress?.({ ...progress });
    cursor = page.next;
  }

  return progress;
}
