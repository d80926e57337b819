import { timeLimited } from '../core/internal-api/keys.ts';
import {
  activeStates,
  finishedStates,
  type BoundedCount,
  type BulkAnswer,
  type JobKey,
  type JobState,
} from '../index.ts';
import type { ShownJob } from '../admin/operator/shown/shown-to.ts';
import type { BulkName } from './components/job/bulk-buttons.ts';
import { BadRequestError, invalidValue } from './http/http-errors.ts';
import type { Context } from './pages/page.ts';
import { jobListOf, type JobList } from './queries/job-list.ts';
import { deadLetterFilter, type ListFilter } from '../admin/operator/queries/list-filter.ts';
import { findJobs, maxSelection } from './search/find-jobs.ts';

/** The target of a bulk action: the jobs that match a filter, in one scope or in all. */
export interface BulkTarget {
  /** Null: all scopes. */
  readonly scope: string | null;
  readonly filter: ListFilter;
}

/** The maximum number of jobs that one request changes. */
export const maxBatchSize = 1000;

/** The states that a job must be in for each bulk action to apply to it. */
const eligibleStates: Readonly<Record<BulkName, readonly JobState[]>> = {
  'bulk-retry': ['failed', 'interrupted', 'cancelled'],
  'bulk-cancel': activeStates,
  'bulk-purge': finishedStates,
};

/** The jobs that a bulk action is about to change. */
export interface BulkPlan {
  readonly name: BulkName;
  readonly targets: readonly BulkTarget[];
  /** The filtered list that the jobs come from. Absent if the user selected them with checkboxes. */
  readonly list?: JobList;
  /**
   * When the user was shown the preview. A cancel skips jobs created later; a retry or purge, jobs that finish later.
   */
  readonly until: Date;
  /** The individual jobs, encoded by `encodeJobKey()`. Absent if the action applies to the whole list. */
  readonly selected?: readonly string[];
  /** The cursor at which the search continues if `selected` covers only the first `maxSelection` jobs of the list. */
  readonly next?: string | null;
}

/**
 * Plans an action on the job list in the URL, limited to jobs created or finished before `until`.
 *
 * @throws BadRequestError
 */
export async function planForList(context: Context, name: BulkName, until: Date): Promise<BulkPlan> {
  const list = jobListOf(context);
  const target = eligibleTarget(name, list, until);
  if (target.scope === null && target.filter.group === undefined && target.filter.states?.includes('succeeded')) {
    throw new BadRequestError(
      'Succeeded jobs can only be deleted one scope at a time. Filter by a scope, or by jobs without a scope.',
    );
  }
  const wholeList = { name, list, targets: [target], until };
  // The list's buttons add `match`. Without it, `text` is only a substring, as a script or a bookmark expects.
  const isLiteral = context.query.get('match') !== 'displayed';
  // No filter of the API hides matches in redacted values, or has all meanings of a search text, so the action must
  // name its jobs individually.
  const differsFromFilter = target.filter.text !== undefined;
  // No timestamp records when a job was requeued or started, so `until` can't exclude jobs that begin to match after
  // the preview. A cancel therefore names its jobs individually, if the confirmation form can hold them (500).
  const listsJobs =
    differsFromFilter ||
    (name === 'bulk-cancel' && (await context.shown.count(target.scope, target.filter)).count <= maxSelection);
  if (!listsJobs) {
    return wholeList;
  }

  const cursor = context.query.get('further');
  const { jobs, next } = await findJobs(context, {
    ...target,
    order: list.view.order,
    cursor,
    isLiteral,
    isSelection: true,
  });
  if (name === 'bulk-retry' && next !== null && jobs.some(({ limitKey }) => limitKey !== undefined)) {
    throw new BadRequestError(
      'A search this large is retried newest first, which would reorder jobs with limit keys. Narrow it, retry an error group, or use `retry --text` on the command line.',
    );
  }

  return differsFromFilter || next === null
    ? { ...planForSelection(context, name, until, jobs.map(encodeJobKey)), list, next }
    : wholeList;
}

/** Encodes a job key as the value of a form field. */
export function encodeJobKey({ scope, id }: JobKey): string {
  return JSON.stringify([scope, id]);
}

function eligibleTarget(name: BulkName, { scope, filter }: BulkTarget, until: Date): BulkTarget {
  const before = name === 'bulk-cancel' ? 'createdBefore' : 'finishedBefore';
  const earlier = filter[before];
  // As in `cancelAll()`, only jobs that were selected one by one are cancelled after they have failed.
  const isPicked = name === 'bulk-cancel' && filter.ids !== undefined;
  const eligible = isPicked ? ([...activeStates, 'failed', 'interrupted'] as const) : eligibleStates[name];
  const states = eligible.filter(state => filter.states?.includes(state) ?? true);

  return {
    scope,
    filter: { ...filter, states, [before]: earlier !== undefined && earlier < until ? earlier : until },
  };
}

/**
 * Plans an action on the selected jobs, grouped by scope because ids are unique only within a scope. Jobs that no
 * longer match the list's filter are skipped.
 *
 * @throws BadRequestError
 */
export function planForSelection(context: Context, name: BulkName, until: Date, selected: readonly string[]): BulkPlan {
  if (selected.length > maxBatchSize) {
    throw new BadRequestError(`Too many jobs selected. Select at most ${maxBatchSize.toLocaleString('en')}.`);
  }

  // Drop the text: the count would reveal whether a redacted value matches it.
  const { text: _, textIn: __, group: ___, ...filter } = jobListOf(context).filter;
  const keys = selected.map(decodeJobKey);
  const targets = [...new Set(keys.map(({ scope }) => scope))].map(scope => {
    const ids = keys.filter(key => key.scope === scope).map(({ id }) => id);
    return eligibleTarget(name, { scope, filter: { ...filter, ids } }, until);
  });

  return { name, targets, until, selected };
}

function decodeJobKey(text: string): JobKey {
  try {
    const [scope, id] = JSON.parse(text) as unknown[];
    if (typeof scope === 'string' && typeof id === 'string') {
      return { scope, id };
    }
  } catch {
    // Malformed input gets the same error as a key of the wrong shape.
  }

  throw invalidValue('job', text, 'Select the jobs from the list again.');
}

export interface BulkCounts extends BoundedCount {
  readonly byState: Readonly<Partial<Record<JobState, number>>>;
}

export async function countsOf(context: Context, { name, targets }: BulkPlan): Promise<BulkCounts> {
  const all = { count: 0, isMore: false, byState: {} as Partial<Record<JobState, number>> };
  for (const { scope, filter } of targets) {
    for (const state of filter.states ?? []) {
      const { count, isMore } = await countOf(context, name, { scope, filter: { ...filter, states: [state] } });
      all.byState[state] = (all.byState[state] ?? 0) + count;
      all.count += count;
      all.isMore ||= isMore;
    }
  }

  return all;
}

/**
 * Counts the jobs that the action would change: exactly, or at least up to `maxBatchSize` (1,000). `shown.count()`
 * scans a limited number of rows, so it stops early when few of very many jobs match. The action doesn't stop early,
 * and must never change more jobs than the confirmation page showed, so in that case a dry run counts the jobs.
 */
async function countOf(context: Context, name: BulkName, target: BulkTarget): Promise<BoundedCount> {
  const counted = await context.shown.count(target.scope, target.filter);
  // The action skips running jobs whose cancellation was already requested, but the count includes them.
  const mayDiffer = target.filter.states?.includes('running') || (counted.isMore && counted.count < maxBatchSize);
  if (!mayDiffer) {
    return counted;
  }

  const { affected } = await applyBulkAction(context, name, target, { preview: true });
  return { count: affected, isMore: affected === maxBatchSize };
}

/**
 * Returns the targets in the order in which to change them. If selected jobs of several scopes have limit keys, a
 * retry takes them oldest first instead of scope by scope, because they may share an ordered key.
 */
export async function orderedTargets(
  { shown }: Context,
  { name, targets, selected = [] }: BulkPlan,
): Promise<readonly BulkTarget[]> {
  if (name !== 'bulk-retry' || targets.length < 2) {
    return targets;
  }

  const jobs: ShownJob[] = [];
  for (const { scope, filter } of targets) {
    let cursor: string | undefined;
    do {
      const page = await shown.list(scope, filter, { cursor });
      jobs.push(...page.jobs);
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }
  const keyed = jobs.filter(({ limitKey }) => limitKey !== undefined);
  if (new Set(keyed.map(({ scope }) => scope)).size < 2) {
    return targets;
  }

  // `createdAt` has only milliseconds. The form lists the jobs newest first, which breaks the ties.
  const rowOf = (job: JobKey) => selected.indexOf(encodeJobKey(job));
  const runs: Array<{ scope: string; ids: string[] }> = [];
  for (const { scope, id } of jobs.sort((a, b) => +a.createdAt - +b.createdAt || rowOf(b) - rowOf(a))) {
    if (runs.at(-1)?.scope !== scope) runs.push({ scope, ids: [] });
    runs.at(-1)!.ids.push(id);
  }

  return runs.map(({ scope, ids }) => ({ scope, filter: { ...targets[0]!.filter, ids } }));
}

export async function applyBulkAction(
  { authorized, access }: Context,
  name: BulkName,
  { scope, filter }: BulkTarget,
  { preview = false } = {},
): Promise<BulkAnswer> {
  const options = { limit: maxBatchSize, actor: access.actor, preview, [timeLimited]: true };
  const api = scope === null ? authorized.allScopes() : authorized.in(scope);

  switch (name) {
    case 'bulk-retry':
      return api.deadLetters.resurrect(deadLetterFilter(filter), options);
    case 'bulk-cancel':
      return 'admin' in api ? api.admin.cancelAll(filter, options) : api.cancelAll(filter, options);
    case 'bulk-purge':
      return 'admin' in api || filter.group !== undefined
        ? api.deadLetters.purge(deadLetterFilter(filter), options)
        : api.purge(filter, options);
  }
}
