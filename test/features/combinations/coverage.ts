import { isCancellation } from '../../../src/core/job/cancel-job.ts';
import { awaitsKey, jobsOfDedupeKey } from './invariants.ts';
import { features, type Entry, type Ledger } from './ledger.ts';

/** The rare meetings of features, which a pair on one job doesn't imply. */
const situations: Record<string, (entry: Entry, ledger: Ledger) => boolean> = {
  'a suspended job holds an ordered key': (entry, { stored }) =>
    entry.isSuspended &&
    entry.isActive &&
    entry.type.limit === 'ordered' &&
    stored.slice(stored.indexOf(entry) + 1).some(next => next.isActive && next.job!.limitKey === entry.job!.limitKey),
  'a suspended job holds a dedupe key': (entry, ledger) =>
    awaitsKey(entry) && jobsOfDedupeKey(entry, ledger).some(({ isSuspended }) => isSuspended),
  'a job that is not kept passes on its dedupe key': (entry, { all }) =>
    entry.before?.state === 'awaiting' &&
    entry.state === 'queued' &&
    all.some(({ before, deletedBy }) => before?.dedupe !== undefined && deletedBy === 'keep'),
  'a merge deletes a member': ({ members }) => [...members].some(({ deletedBy }) => deletedBy === 'merge'),
  'two batches share a member': (entry, ledger) => ledger.ownersOf(entry).length > 1,
  'a member is cancelled with its parent': (entry, ledger) =>
    entry.job!.failureReason === 'cancelled_by_parent' && ledger.ownersOf(entry).length > 0,
  'a failure job is suspended': ({ first, isSuspended }) => first.failure !== undefined && isSuspended,
  'the failure job of a cron job has a limit key': ({ first }) =>
    first.failure !== undefined && first.limitKey !== undefined && 'overlap' in first.metadata,
};

/** What the default seeds must reach together. A schedule refuses `dedupe`, and a job with signals `keep`. */
export const required = [
  ...pairsOf(features).filter(pair => pair !== 'cron + dedupe' && pair !== 'keep + repeatedSignals'),
  ...Object.keys(situations),
  'a compensated job is not resurrected',
  'a member is deduplicated to a job that is not kept',
  ...['single', 'paired', 'metered', 'ordered'].map(limit => `a ${limit} key blocks a job`),
  ...[
    'an awaited parent',
    'a member of an active owner',
    'the holder of an ordered key',
    'a start that a rate counts',
    'a result for a child',
    'a result for an owner that may be retried',
  ].map(reason => `retention spares ${reason}`),
];

/** The current situations, and the pairs of features that have met on one job. */
export function reachedIn(ledger: Ledger): string[] {
  ledger.stored.forEach(entry => noteFeatures(entry, ledger));

  return [
    ...ledger.all.filter(({ before, job }) => before ?? job).flatMap(entry => pairsOf([...entry.features])),
    ...Object.keys(situations).filter(name => ledger.stored.some(entry => situations[name]!(entry, ledger))),
  ];
}

/** The operations add the others when they take effect: a duplicate, a blocked start, an expired retention. */
function noteFeatures(entry: Entry, ledger: Ledger): void {
  const { first, state, type, features } = entry;

  if (state === 'cancelled') features.add('cancel');
  if (first.recurringId !== null) features.add('cron');
  if (awaitsKey(entry)) features.add('dedupe');
  if (entry.parents.length + ledger.childrenOf(entry).length > 0) features.add('dependencies');
  if ((first.keep ?? first.metadata.keep ?? 'everything') !== 'everything') features.add('keep');
  if (first.failure) features.add(isCancellation(first.failure) ? 'onCancel' : 'onFailure');
  if (type.onFailure && ['failed', 'interrupted'].includes(state)) features.add('onFailure');
  if (entry.isCompensated) features.add('onCancel');
  if (entry.isCompensated && type.onFailure) features.add('onFailure');
  if (type.rounds > 1 && entry.signals.some(value => value !== null)) features.add('repeatedSignals');
  if (first.scope !== '') features.add('scopes');
  if (entry.stepRuns + ledger.ownersOf(entry).length > 0) features.add('steps');
}

function pairsOf(names: readonly string[]): string[] {
  return names.flatMap(a => names.filter(b => a < b).map(b => `${a} + ${b}`));
}
