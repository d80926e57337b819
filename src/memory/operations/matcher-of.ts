import { searchedTexts, type JobFilter, type SearchedText } from '../../core/contracts/job-queries.ts';
import { microsOf, type Micros } from '../../core/basics/clock.ts';
import { textMatcher } from '../../core/input/search.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import type { StoredJob } from '../tables/stored-job.ts';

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
    (recurringId === undefined || job.recurringId === recurringId) &&
    (filter.batchOf === undefined || database.ownersOf(job).some(({ id }) => id === filter.batchOf)) &&
    isCreatedInTime(job.createdAt) &&
    isFinishedInTime(job.finishedAt) &&
    (filter.dueAfter === undefined || job.nextRunAt > microsOf(filter.dueAfter)) &&
    (filter.hasFailed === undefined || filter.hasFailed === job.failureCount > 0) &&
    (ids?.includes(job.id) ?? true) &&
    job.id.startsWith(idPrefix) &&
    Object.entries(metadata).every(([label, value]) => job.metadata[label] === value) &&
    hasText(job);
}

function withText({ text, textIn = searchedTexts }: JobFilter): (job: StoredJob) => boolean {
  if (text === undefined) {
    return () => true;
  }
  const [hasPlain, hasEscaped] = [textMatcher(text), textMatcher(JSON.stringify(text).slice(1, -1))];

  return job => {
    const texts: Readonly<Record<SearchedText, string>> = {
      id: job.id,
      uniqueKey: job.uniqueKey ?? '',
      metadata: JSON.stringify(job.metadata),
      error: job.lastError ?? '',
      payload: job.payloadOverride ?? job.payload,
    };

    return textIn.some(where => {
      const isJson = where === 'metadata' || where === 'payload';
      return hasPlain(texts[where]) || (isJson && hasEscaped(texts[where]));
    });
  };
}

/** Returns a predicate for the range [from, before). Without bounds it matches everything, including null. */
function within(from: Date | undefined, before: Date | undefined): (instant: Micros | null) => boolean {
  const first = from === undefined ? -Infinity : microsOf(from);
  const end = before === undefined ? Infinity : microsOf(before);
  const isUnbounded = from === undefined && before === undefined;

  return instant => isUnbounded || (instant !== null && instant >= first && instant < end);
}
