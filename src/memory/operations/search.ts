import type { Instant } from '../../core/input/instant.ts';
import { microsOf, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { compareTexts } from '../../core/basics/text.ts';
import {
  searchedTexts,
  type JobFilter,
  type JobOrder,
  type SearchAnswer,
  type SearchedText,
  type SearchPosition,
  type SearchRequest,
} from '../../core/contracts/job-queries.ts';
import { textMatcher } from '../../core/input/search.ts';
import { jsonContains, type JsonCondition } from '../../core/internal-api/keys.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import type { JobFamily } from '../../core/job/snapshot.ts';
import type { JobTable } from '../tables/job-table.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { snapshotOf, type StoredJob } from '../tables/rows.ts';

/** Returns one page of jobs in the requested order. Always scans all jobs. */
export function searchJobs(jobs: readonly StoredJob[], { order, after, limit }: SearchRequest): SearchAnswer {
  const found = jobs
    .flatMap(job => {
      const at = timeFor(job, order);
      return at === null
        ? []
        : [{ job, position: { at, createdAt: job.createdAt, scopeHash: scopeHash(job.scope), id: job.id } }];
    })
    .filter(({ position }) => after === null || compare(position, after, order) > 0)
    .sort((a, b) => compare(a.position, b.position, order));
  const page = found.slice(0, limit);

  return {
    jobs: page.map(({ job }) => snapshotOf(job)),
    next: found.length > limit ? page.at(-1)!.position : null,
    searchedTo: null,
  };
}

/** The job's sort key, or null if this order excludes the job. */
function timeFor(job: StoredJob, order: JobOrder): Micros | null {
  switch (order) {
    case 'created':
    case 'oldest':
      return job.createdAt;
    case 'ended':
      return job.finishedAt;
    case 'due':
      return job.state === 'queued' ? job.nextRunAt : null;
  }
}

function compare(a: SearchPosition, b: SearchPosition, order: JobOrder): number {
  const byKey = compareTexts(a.scopeHash, b.scopeHash) || compareTexts(a.id, b.id);
  return order === 'due' || order === 'oldest'
    ? a.at - b.at || a.createdAt - b.createdAt || byKey
    : b.at - a.at || -byKey;
}

/** Returns a predicate for all conditions of a filter. An empty list matches nothing. */
export function matcherOf(database: MemoryDatabase, filter: JobFilter): (job: StoredJob) => boolean {
  const { scope, states, queues, names, reasons, recurringId, ids, idPrefix = '', metadata = {} } = filter;
  const isCreatedInTime = within(filter.createdFrom, filter.createdBefore);
  const isFinishedInTime = within(filter.finishedFrom, filter.finishedBefore);
  const hasText = withText(filter);

  return job =>
    (scope === undefined || job.scope === scope) &&
    (states?.includes(job.state) ?? true) &&
    (queues?.includes(job.queue) ?? true) &&
    (names?.includes(job.name) ?? true) &&
    (reasons === undefined || (job.failureReason !== null && reasons.includes(job.failureReason))) &&
    (filter.subject === undefined || job.subject === filter.subject) &&
    (recurringId === undefined || job.recurringId === recurringId) &&
    (filter.batchOf === undefined || database.ownersOf(job).some(({ id }) => id === filter.batchOf)) &&
    isCreatedInTime(job.createdAt) &&
    isFinishedInTime(job.finishedAt) &&
    (filter.dueAfter === undefined || job.nextRunAt > microsOf(filter.dueAfter)) &&
    (filter.hasFailed === undefined || filter.hasFailed === job.failureCount > 0) &&
    (filter.waitsForSignal === undefined || filter.waitsForSignal === waitsForSignal(database, job)) &&
    (ids?.includes(job.id) ?? true) &&
    job.id.startsWith(idPrefix) &&
    Object.entries(metadata).every(([label, value]) => job.metadata[label] === value) &&
    hasText(job);
}

function withText(filter: JobFilter & JsonCondition): (job: StoredJob) => boolean {
  const { text, textIn = searchedTexts, [jsonContains]: groups = [] } = filter;
  if (text === undefined) {
    return () => true;
  }
  const [hasPlain, hasEscaped] = [textMatcher(text), textMatcher(JSON.stringify(text).slice(1, -1))];
  const spellings = groups.map(group => group.map(textMatcher));

  return job => {
    const texts: Readonly<Record<SearchedText, string>> = {
      id: job.id,
      uniqueKey: job.uniqueKey ?? '',
      metadata: JSON.stringify(job.metadata),
      error: job.lastError ?? '',
      payload: job.payloadOverride ?? job.payload,
    };

    const hasText = textIn.some(where => {
      const isJson = where === 'metadata' || where === 'payload';
      return hasPlain(texts[where]) || (isJson && hasEscaped(texts[where]));
    });
    return hasText && spellings.every(group => group.some(matches => textIn.some(where => matches(texts[where]))));
  };
}

/** Returns a predicate for the range [from, before). Without bounds it matches everything, including null. */
function within(from: Instant | undefined, before: Instant | undefined): (instant: Micros | null) => boolean {
  const first = from === undefined ? -Infinity : microsOf(from);
  const end = before === undefined ? Infinity : microsOf(before);
  const isUnbounded = from === undefined && before === undefined;

  return instant => isUnbounded || (instant !== null && instant >= first && instant < end);
}

/** Returns a job's dependency graph in breadth-first order, up to `limit` jobs. */
export function dependencyGraphOf(jobs: JobTable, key: JobKey, limit: number): JobFamily {
  const first = jobs.get(key);
  const members = new Set<StoredJob>(first === undefined ? [] : [first]);
  for (const member of members) {
    const parents = member.after.flatMap(id => jobs.get({ scope: key.scope, id }) ?? []);
    [...parents, ...jobs.childrenOf(member)].forEach(job => members.add(job));
  }
  const shown = [...members].slice(0, limit);
  const edges = shown.flatMap(({ id, after }) => {
    return after.filter(parent => shown.some(job => job.id === parent)).map(parentId => ({ parentId, childId: id }));
  });

  return { jobs: shown.map(snapshotOf), edges, isMore: members.size > limit };
}

function waitsForSignal({ steps }: MemoryDatabase, job: StoredJob): boolean {
  return (
    job.state === 'queued' &&
    steps
      .of(job)
      .some(({ kind, state, deadline }) => kind === 'signal' && state === 'open' && deadline === job.nextRunAt)
  );
}
