import { activeStates, finishedStates, type BulkOptions, type JobFilter, type JobState } from '../../../index.ts';
import { wrongUse } from '../../cli-error.ts';
import type { Given, Options } from '../../options/option.ts';
import type { Change } from './change.ts';
import { oneByOne } from './one-by-one.ts';

const notFound = { not_found: "isn't there" };
const returns = {
  queued: '✓ is queued',
  awaiting: '✓ waits for its parents again',
  not_finished: "hasn't finished: cancel it first, or wait",
  succeeded: 'has succeeded',
  parents_not_succeeded: "waits for jobs that haven't succeeded: bring those back, with --children",
  ...notFound,
};
const children: Options = { children: { summary: 'Also the jobs that were cancelled because of them.' } };
const dead = ['failed', 'interrupted', 'cancelled'] as const satisfies readonly JobState[];

function withChildren(given: Given) {
  return given.has('children') ? { children: true } : {};
}

/** The filters of failed jobs know states, too, but no others than these. */
function deadFilter(filter: JobFilter) {
  return { ...filter, states: filter.states! };
}

const retry: Change = {
  name: 'retry',
  summary: 'Runs jobs again, with the attempts that they have left.',
  options: children,
  examples: ['retry order-77:charge', 'retry --state interrupted --queue billing'],
  states: dead,
  usualStates: ['failed'],
  would: 'would run again, with the attempts that they have left',
  one: (jobs, id, { actor, given }) => jobs.retry(id, { actor, ...withChildren(given) }),
  answers: { ...returns, no_starts_left: 'has no attempts left: `resurrect` gives it new ones' },
  many: (jobs, filter, options, given) =>
    jobs.deadLetters.retry(deadFilter(filter), { ...options, ...withChildren(given) }),
  done: 'are queued',
  others: 'have no attempts left: `resurrect` gives them new ones',
};

const resurrect: Change = {
  name: 'resurrect',
  summary: 'Runs jobs again, with as many attempts as they had at first.',
  options: children,
  examples: ['resurrect order-77:charge', 'resurrect --state failed --name card.charge --since 1d'],
  states: dead,
  usualStates: ['failed'],
  would: 'would run again, with new attempts',
  one: (jobs, id, { actor, given }) => jobs.resurrect(id, { actor, ...withChildren(given) }),
  answers: returns,
  many: (jobs, filter, options, given) =>
    jobs.deadLetters.resurrect(deadFilter(filter), { ...options, ...withChildren(given) }),
  done: 'are queued',
};

const cancel: Change = {
  name: 'cancel',
  summary: "Cancels jobs that haven't finished.",
  options: { because: { value: 'TEXT', summary: 'Why; stored with the job.' } },
  examples: ["cancel order-77:charge --because 'wrong month'", 'cancel --name report.build --state queued'],
  states: activeStates,
  would: 'would be cancelled',
  one: (jobs, id, { actor, given }) => jobs.cancel(id, { actor, ...reasonOf(given) }),
  answers: {
    cancelled: '✓ is cancelled',
    requested: '✓ is running, and was told to stop',
    finished: 'had finished before',
    ...notFound,
  },
  many: (jobs, filter, options, given) => jobs.admin.cancelAll(filter, { ...options, ...reasonOf(given) }),
  done: 'are cancelled, or were told to stop',
};

function reasonOf(given: Given) {
  const reason = given.text('because');
  return reason === undefined ? {} : { reason };
}

const markSucceeded: Change = {
  name: 'mark-succeeded',
  summary: 'Says that the work of failed or interrupted jobs was done after all. This is final.',
  options: { result: { value: 'TEXT', summary: 'What the handler would have returned.' } },
  examples: ['mark-succeeded order-4:charge --result charge/ch_17'],
  states: ['failed', 'interrupted'],
  usualStates: ['interrupted'],
  would: 'would count as succeeded, for good',
  one: (jobs, id, { actor, given }) => jobs.markSucceeded(id, { actor, resultRef: given.text('result') ?? null }),
  answers: {
    succeeded: '✓ has succeeded',
    cancelled: 'was cancelled, and stays so',
    not_finished: "hasn't finished",
    ...notFound,
  },
  many: (jobs, filter, options, given) => {
    return oneByOne(jobs, filter, options, async (ofScope, id) => {
      const how = { resultRef: given.text('result') ?? null, ...actorOf(options), onlyIf: filter };
      return (await ofScope.markSucceeded(id, how)) === 'succeeded';
    });
  },
  done: 'have succeeded',
};

const purge: Change = {
  name: 'purge',
  summary: 'Deletes finished jobs, with their attempts and errors.',
  options: {},
  examples: ['purge --state failed --since 1d', 'purge --scope acme --state succeeded,failed'],
  deletes: true,
  states: finishedStates,
  usualStates: ['failed'],
  would: 'would be deleted for good',
  one: async (jobs, id, { actor }) => {
    const { affected } = await jobs.purge({ ids: [id] }, { limit: 1, actor });
    return affected === 1 ? 'purged' : 'kept';
  },
  answers: { purged: '✓ is deleted', kept: "hasn't finished, or another job waits for it", ...notFound },
  many: async (jobs, filter, options) => {
    const { scope, ...others } = filter;
    if (scope !== undefined) {
      return jobs.scope(scope).purge(others, options);
    }
    if (filter.states?.includes('succeeded')) {
      throw wrongUse(
        "Succeeded jobs are deleted of one scope at a time: add --scope NAME, or --scope '' for jobs without one.",
      );
    }
    return jobs.deadLetters.purge(deadFilter(filter), options);
  },
  done: 'are deleted',
};

const runNow: Change = {
  name: 'run-now',
  summary: 'Starts queued jobs early, also those that wait for a retry.',
  options: {},
  examples: ['run-now order-77:charge', 'run-now --name mail.send'],
  states: ['queued'],
  would: 'would be due now',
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
  done: 'are due now',
};

function actorOf({ actor }: BulkOptions) {
  return actor === undefined ? {} : { actor };
}

export const changes: readonly Change[] = [retry, resurrect, cancel, markSucceeded, purge, runNow];
