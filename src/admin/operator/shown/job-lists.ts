import { setImmediate } from 'node:timers/promises';
import { InvalidOptionError, type BoundedCount, type JobPage, type PageOptions } from '../../../index.ts';
import { isGroupByKind } from '../../dead-letter-groups.ts';
import { deadLetterFilter, type ListFilter } from '../queries/list-filter.ts';
import { nullIfTooSlow } from '../queries/too-slow.ts';
import { readMask, restrictedMask } from './job-mask.ts';
import { shownJob, shownJobs, type ShownJob } from './job-values.ts';
import type { Reader, Source } from './reader.ts';

export interface ShownPage extends JobPage {
  readonly jobs: readonly ShownJob[];
}

/**
 * Limits a filter to the fields that the reader may see. Every list, count, group and bulk action passes it, because
 * the number of matches would reveal a hidden text too.
 *
 * @throws InvalidOptionError
 */
export function allowedFilter<Filter extends ListFilter>({ mayReadPayloads }: Reader, filter: Filter): Filter {
  if (mayReadPayloads) {
    return filter;
  }

  if (filter.group !== undefined && !isGroupByKind(filter.group)) {
    const message = 'This group is formed by the text of an error, which requires the permission mayReadPayloads.';
    throw new InvalidOptionError('group', 'be omitted', undefined, { message });
  }
  const hidden = (['subject', 'metadata'] as const).find(field => filter[field] !== undefined);
  if (hidden !== undefined) {
    const message = `Filtering by ${hidden} requires the permission mayReadPayloads.`;
    throw new InvalidOptionError(hidden, 'be omitted', undefined, { message });
  }
  return filter.text === undefined ? filter : { ...filter, textIn: ['id'] };
}

/** @param scope null: all scopes */
export async function jobPage(
  source: Source,
  scope: string | null,
  filter: ListFilter,
  page?: PageOptions,
): Promise<ShownPage> {
  const { jobs, next, searchedTo } = await storedPage(source, scope, filter, page);
  return { jobs: await shownJobs(source, jobs), next, searchedTo };
}

/** A job whose stored values match a search, with the masked payload that it runs with. */
export interface Candidate {
  readonly job: ShownJob;
  readonly payload: string;
  /** Compares whole stored values, which may be masked in `job`. Absent for a restricted reader. */
  readonly stored?: {
    hasSubject(subject: string): boolean;
    hasMetadata(key: string, value: string): boolean;
  };
}

export interface CandidatePage extends Omit<JobPage, 'jobs'> {
  readonly candidates: readonly Candidate[];
}

/** Like `jobPage()`, with payloads of any size, so that a search can keep the jobs that show its match. */
export async function candidatePage(
  source: Source,
  scope: string | null,
  filter: ListFilter,
  page: PageOptions,
): Promise<CandidatePage> {
  const { jobs, next, searchedTo } = await storedPage(source, scope, filter, page);
  if (!source.reader.mayReadPayloads || jobs.length === 0) {
    return { candidates: jobs.map(job => ({ job: shownJob(job, restrictedMask), payload: '' })), next, searchedTo };
  }

  const together = await nullIfTooSlow(source.for(scope).admin.detailsOfAll(jobs));
  const candidates: Candidate[] = [];
  for (const row of jobs) {
    // Masking is synchronous, and so is SQLite: yield to the event loop.
    await setImmediate();
    const stored =
      together?.find(job => job.id === row.id && job.scope === row.scope) ??
      (await source.in(row.scope).get(row.id, { payload: true }));
    if (stored === null) continue;

    const how = await readMask(source, stored);
    candidates.push({
      job: shownJob(row, how),
      payload: how.repairedPayload ?? how.payload,
      stored: { hasSubject: text => row.subject === text, hasMetadata: (key, value) => row.metadata[key] === value },
    });
  }

  return { candidates, next, searchedTo };
}

export function storedPage(source: Source, scope: string | null, given: ListFilter, page?: PageOptions) {
  const filter = allowedFilter(source.reader, given);
  if (filter.group !== undefined) {
    return deadLettersIn(source, scope).list(deadLetterFilter(filter), page);
  }

  return scope === null ? source.allScopes().admin.list(filter, page) : source.in(scope).list(filter, page);
}

/** Counts the matching jobs, up to 10,000. */
export async function jobCount(source: Source, scope: string | null, given: ListFilter): Promise<BoundedCount> {
  const filter = allowedFilter(source.reader, given);
  if (filter.group !== undefined) {
    const { groups, searchedTo } = await deadLettersIn(source, scope).groups(deadLetterFilter(filter));
    // A group by class and code may have several patterns.
    return { count: groups.reduce((sum, { count }) => sum + count, 0), isMore: searchedTo !== null };
  }

  return source.for(scope).admin.count({ ...filter, ...(scope !== null && { scope }) });
}

function deadLettersIn(source: Source, scope: string | null) {
  return (scope === null ? source.allScopes() : source.in(scope)).deadLetters;
}
