import { activeStates, finishedStates, type BulkOptions, type JobFilter, type JobState } from '../../../index.ts';
import { wrongUse } from '../../cli-error.ts';
import type { Given, Options } from '../../options/option.ts';
import type { Change } from './change.ts';
import { oneByOne } from './one-by-one.ts';

const notFound = { not_found: 'was not found' };
const returns = {
  queued: '✓ is queued',
  awaiting: '✓ is awaiting its parent jobs',
  not_finished: "hasn't finished: cancel it first, or wait until it finishes",
  succeeded: 'has already succeeded',
  parents_not_succeeded: "depends on jobs that haven't succeeded: retry those with --children",
  ...notFound,
};
const children: Options = {
  children: { summary: 'Also requeues the dependent jobs that were cancelled as a result.' },
};
const dead = ['failed', 'interrupted', 'cancelled'] as const satisfies readonly JobState[];

function withChildren(given: Given) {
  return given.has('children') ? { children: true } : {};
}

/** Narrows a job filter to a dead-letter filter. The states have already been validated. */
function deadFilter(filter: JobFilter) {
  return { ...filter, states: filter.states! };
}

const retry: Change = {
  name: 'retry',
  summary: 'Retries jobs with their remaining attempts.',
  options: children,
  examples: ['retry order-77:charge', 'retry --state interrupted --queue billing'],
  states: dead,
  usualStates: ['failed'],
  would: 'would be retried with their remaining attempts',
  one: (jobs, id, { actor, given }) => jobs.retry(id, { actor, ...withChildren(given) }),
  answers: { ...returns, no_starts_left: 'has no attempts left: use `resurrect` to retry it with new attempts' },
  many: (jobs, filter, options, given) =>
    jobs.deadLetters.retry(deadFilter(filter), { ...options, ...withChildren(given) }),
  done: 'queued',
  others: 'skipped, no attempts left: use `resurrect` to retry with new attempts',
};

const resurrect: Change = {
  name: 'resurrect',
  summary: 'Retries jobs with new attempts, as many as they originally had.',
  options: children,
  examples: ['resurrect order-77:charge', 'resurrect --state failed --name card.charge --since 1d'],
  states: dead,
  usualStates: ['failed'],
  would: 'would be retried with new attempts',
  one: (jobs, id, { actor, given }) => jobs.resurrect(id, { actor, ...withChildren(given) }),
  answers: returns,
  many: (jobs, filter, options, given) =>
    jobs.deadLetters.resurrect(deadFilter(filter), { ...options, ...withChildren(given) }),
  done: 'queued',
};

const cancel: Change = {
  name: 'cancel',
  summary: 'Cancels unfinished jobs.',
  options: { because: { value: 'TEXT', summary: 'The reason, which is stored with the job.' } },
  examples: ["cancel order-77:charge --because 'wrong month'", 'cancel --name report.build --state queued'],
  states: activeStates,
  would: 'would be cancelled',
  one: (jobs, id, { actor, given }) => jobs.cancel(id, { actor, ...reasonOf(given) }),
  answers: {
    cancelled: '✓ is cancelled',
    requested: '✓ is running: cancellation requested',
    finished: 'has already finished',
    ...notFound,
  },
  many: (jobs, filter, options, given) => jobs.admin.cancelAll(filter, { ...options, ...reasonOf(given) }),
  done: 'cancelled (for running jobs, cancellation was requested)',
};

function reasonOf(given: Given) {
  const reason = given.text('because');
  return reason === undefined ? {} : { reason };
}

const markSucceeded: Change = {
  name: 'mark-succeeded',
  summary: "Marks failed or interrupted jobs as succeeded. This can't be undone.",
  options: { result: { value: 'TEXT', summary: 'The result to store in place of a return value from the handler.' } },
  examples: ['mark-succeeded order-4:charge --result charge/ch_17'],
  states: ['failed', 'interrupted'],
  usualStates: ['interrupted'],
  would: 'would be permanently marked as succeeded',
  one: (jobs, id, { actor, given }) => jobs.markSucceeded(id, { actor, resultRef: given.text('result') ?? null }),
  answers: {
    succeeded: '✓ is marked as succeeded',
    cancelled: "was cancelled and can't be marked as succeeded",
    not_finished: "hasn't finished",
    ...notFound,
  },
  many: (jobs, filter, options, given) => {
    return oneByOne(jobs, filter, options, async (ofScope, id) => {
      const how = { resultRef: given.text('result') ?? null, ...actorOf(options), onlyIf: filter };
      return (await ofScope.markSucceeded(id, how)) === 'succeeded';
    });
  },
  done: 'marked as succeeded',
};

const purge: Change = {
  name: 'purge',
  summary: 'Deletes finished jobs, with their attempts and errors.',
  options: {},
  examples: ['purge --state failed --since 1d', 'purge --scope acme --state succeeded,failed'],
  deletes: true,
  states: finishedStates,
  usualStates: ['failed'],
  would: 'would be permanently deleted',
  one: async (jobs, id, { actor }) => {
    const { affected } = await jobs.purge({ ids: [id] }, { limit: 1, actor });
    return affected === 1 ? 'purged' : 'kept';
  },
  answers: { purged: '✓ is deleted', kept: "hasn't finished, or another job depends on it", ...notFound },
  many: async (jobs, filter, options) => {
    const { scope, ...others } = filter;
    if (scope !== undefined) {
      return jobs.scope(scope).purge(others, options);
    }
    if (filter.states?.includes('succeeded')) {
      throw wrongUse(
        "Succeeded jobs can only be deleted one scope at a time: add --scope NAME, or --scope '' for jobs without a scope.",
      );
    }
    return jobs.deadLetters.purge(deadFilter(filter), options);
  },
  done: 'deleted',
};

const runNow: Change = {
  name: 'run-now',
  summary: 'Makes queued jobs due now, including delayed jobs and pending retries.',
  options: {},
  examples: ['run-now order-77:charge', 'run-now --name mail.send'],
  states: ['queued'],
  would: 'would become due now',
  one: (jobs, id, { actor }) => jobs.runNow(id, { actor }),
  answers: { due: '✓ is due now', not_queued: "isn't queued", ...notFound },
  many: (jobs, filter, options) => {
    return oneByOne(
      jobs,
      filter,
      options,
      async (ofScope, id) => (await ofScope.runNow(id, { ...actorOf(options), onlyIf: filter })) === 'due',
    );
  },
  done: 'due now',
};

function actorOf({ actor }: BulkOptions) {
  return actor === undefined ? {} : { actor };
}

export const changes: readonly Change[] = [retry, resurrect, cancel, markSucceeded, purge, runNow];
