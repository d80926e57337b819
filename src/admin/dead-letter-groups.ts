import { dateOf } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { sha256 } from '../core/basics/text.ts';
import type { BriefJob, JobFilter, SearchAnswer } from '../core/contracts/job-queries.ts';
import type { JobLister } from '../core/contracts/store.ts';
import { errorPattern, groupPattern } from '../core/input/error-pattern.ts';
import { firstLine } from '../core/input/error-summary.ts';
import { decodeGroupId, encodeGroupId } from '../core/input/group-id.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import { failureReasons, type FailureReason } from '../core/job/states.ts';

/**
 * Dead letters (permanently failed jobs) with the same definition and failure reason, whose errors differ only in
 * numbers and ids.
 */
export interface DeadLetterGroup {
  /**
   * Selects the group in other calls: `deadLetters.retry({ group: group.id }, { limit: 'all' })`. They run a new query,
   * and exclude jobs that finished after `last`. The id is safe to put in a form or URL: it holds only a hash
   * of `pattern`.
   */
  readonly id: string;
  readonly name: string;
  readonly version: string;
  readonly state: DeadState;
  readonly reason: FailureReason | null;
  /**
   * The first line of the error and of its innermost cause, or a schema's first issue, with `…` in place of ids and
   * numbers other than HTTP status codes. Not masked; null if there is no error.
   */
  readonly pattern: string | null;
  /** How many of the examined jobs belong to the group. */
  readonly count: number;
  /** When its most recent job finished. */
  readonly last: Date;
  /** Its most recent jobs, up to five. */
  readonly examples: readonly JobKey[];
  /** @internal Masks the latest error, and returns the pattern of that. A copied group lacks it. */
  patternAfter?(mask: (text: string) => string): string | null;
}

/** The return value of `deadLetters.groups()`. */
export interface DeadLetterGroups {
  /** Largest first. */
  readonly groups: readonly DeadLetterGroup[];
  /** If set, dead letters that finished before this time may exist and weren't examined. */
  readonly searchedTo: Date | null;
}

export const deadStates = ['failed', 'interrupted', 'cancelled'] as const;
export type DeadState = (typeof deadStates)[number];

const maxExamples = 5;
const scanBatchSize = 250;
/**
 * The most jobs scanned for one page of a group. It equals the number that `deadLetters.groups()` examines by default,
 * so that a group's first page scans all the jobs that it counted.
 */
const pageScanLimit = 1000;

/** What the jobs of a group have in common. */
type Traits = readonly [
  state: DeadState,
  name: string,
  version: string,
  reason: FailureReason | null,
  pattern: string | null,
];

/** The content of a group's id. It appears in links, so it has a hash instead of the pattern, which may quote a secret. */
type IdFields = readonly [
  state: DeadState,
  name: string,
  version: string,
  reason: FailureReason | null,
  patternHash: string | null,
  lastMs: number,
];

/** Groups the `newest` most recently finished jobs that match the filter. */
export async function groupsOf(store: JobLister, filter: JobFilter, newest: number): Promise<DeadLetterGroups> {
  const request = { order: 'ended', after: null, limit: newest, examine: null } as const;
  const { jobs, next, searchedTo } = await store.searchBriefly(filter, request);
  const end = next === null ? null : (searchedTo ?? next.at);

  return Object.freeze({ groups: grouped(jobs), searchedTo: end === null ? null : dateOf(end) });
}

/** @param jobs most recently finished first */
function grouped(jobs: readonly BriefJob[]): readonly DeadLetterGroup[] {
  const byTraits = new Map<string, BriefJob[]>();
  const patternOf = memoized(groupPattern);
  for (const job of jobs) {
    const traits = JSON.stringify(traitsOf(job, patternOf));
    const known = byTraits.get(traits);
    if (known === undefined) {
      byTraits.set(traits, [job]);
    } else {
      known.push(job);
    }
  }

  const groups = [...byTraits].map(([text, members]) => {
    const [state, name, version, reason, pattern] = JSON.parse(text) as Traits;
    const last = members[0]!.finishedAt!;
    const fields: IdFields = [state, name, version, reason, hashOf(pattern), last.getTime()];
    const error = errorOf(members[0]!);

    const group = {
      id: encodeGroupId(fields),
      name,
      version,
      state,
      reason,
      pattern,
      count: members.length,
      last,
      examples: Object.freeze(members.slice(0, maxExamples).map(({ scope, id }) => Object.freeze({ scope, id }))),
    };
    // Not enumerable, so that a group stays plain data for JSON and comparisons.
    const value = (mask: (text: string) => string) => error && groupPattern(mask(error), mask);

    return Object.freeze(Object.defineProperty(group, 'patternAfter', { value }));
  });

  return Object.freeze(groups.sort((a, b) => b.count - a.count));
}

/**
 * Selects the dead letters of one group. `filter` can't express the version or the error pattern, so `in` wraps a store
 * to drop the jobs that differ in those.
 */
interface GroupedJobs {
  readonly filter: JobFilter;
  /**
   * The pattern of the error's first line, for the audit log, where no payload can mask what a cause quotes. Null until
   * `in` has found a job of the group, because the id has only a hash.
   */
  readonly pattern: () => string | null;
  readonly in: (store: JobLister) => JobLister;
}

/** @throws InvalidOptionError if `id` isn't a valid group id */
export function jobsOfGroup(id: string): GroupedJobs {
  const [state, name, version, reason, patternHash, last] = parsed(id);
  let pattern: string | null = null;
  const isMember = (job: JobSnapshot) => {
    const error = errorOf(job);
    if (hashOf(error && groupPattern(error)) !== patternHash) {
      return false;
    }

    pattern = error && errorPattern(firstLine(error));
    return job.state === state && job.name === name && job.version === version && job.failureReason === reason;
  };

  return {
    pattern: () => pattern,
    filter: {
      states: [state],
      names: [name],
      ...(reason !== null && { reasons: [reason] }),
      // The bound is exclusive, and `last` is truncated to milliseconds.
      finishedBefore: new Date(last + 1),
    },
    in: store => listerOfMembers(store, isMember),
  };
}

function listerOfMembers(store: JobLister, isMember: (job: JobSnapshot) => boolean): JobLister {
  const search: JobLister['search'] = (filter, request) => {
    return pageOfMembers(limit => store.search(filter, { ...request, limit }), isMember, request.limit);
  };

  return {
    list: async (filter, page) => {
      const found = [];
      for (let { after } = page; found.length < page.limit;) {
        const listed = await store.list(filter, { ...page, after, limit: scanBatchSize });
        found.push(...listed.filter(({ job }) => isMember(job)));
        if (listed.length < scanBatchSize) {
          break;
        }
        after = listed.at(-1)!.position;
      }

      return found.slice(0, page.limit);
    },
    search,
    searchBriefly: search,
  };
}

/**
 * Reads a page of a group's jobs. If jobs with other errors are interleaved, it scans further, and sets `searchedTo` if
 * the page still isn't full.
 */
async function pageOfMembers(
  search: (limit: number) => Promise<SearchAnswer>,
  isMember: (job: JobSnapshot) => boolean,
  limit: number,
): Promise<SearchAnswer> {
  const near = await search(limit);
  if (near.jobs.every(isMember)) {
    return near;
  }

  const far = near.next === null ? near : await search(pageScanLimit);
  const tooMany = far.jobs.filter(isMember)[limit];
  // Only the store can produce the next position, so search again, stopping before the first job of the group that
  // doesn't fit on the page.
  const { jobs, next, searchedTo } = tooMany === undefined ? far : await search(far.jobs.indexOf(tooMany));
  const members = jobs.filter(isMember);

  return { jobs: members, next, searchedTo: next === null || members.length >= limit ? null : (searchedTo ?? next.at) };
}

function traitsOf(job: BriefJob, patternOf: (error: string) => string): Traits {
  const { state, name, version, failureReason } = job;
  const error = errorOf(job);

  return [state as DeadState, name, version, failureReason, error && patternOf(error)];
}

function errorOf({ lastErrorMessage, lastError }: BriefJob & { readonly lastError?: string | null }): string | null {
  return lastError ?? lastErrorMessage ?? null;
}

export function hashOf(pattern: string | null): string | null {
  return pattern === null ? null : sha256(JSON.stringify(pattern)).slice(0, 32);
}

/** Memoizes a function of an error, because most errors with the same cause have the same message. */
export function memoized<T>(compute: (message: string) => T): (message: string) => T {
  const known = new Map<string, T>();

  return message => {
    const result = known.get(message) ?? compute(message);
    known.set(message, result);
    return result;
  };
}

function parsed(id: string): IdFields {
  const fields = decodeGroupId(id);
  const [state, name, version, reason, hash, last] = fields;
  const isReason = reason === null || failureReasons.includes(reason as FailureReason);
  const areTexts = [name, version, hash ?? ''].every(value => typeof value === 'string');
  if (
    fields.length === 6 &&
    deadStates.includes(state as DeadState) &&
    isReason &&
    areTexts &&
    Number.isSafeInteger(last)
  ) {
    return fields as IdFields;
  }

  throw new InvalidOptionError('group', 'be the `id` of a group that `groups()` returned', id);
}
