import { dateOf } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { compareTexts, sha256 } from '../core/basics/text.ts';
import {
  maxCount,
  type BriefJob,
  type JobFilter,
  type SearchAnswer,
  type SearchRequest,
} from '../core/contracts/job-queries.ts';
import type { JobLister } from '../core/contracts/store.ts';
import { errorKind } from '../core/input/error-kind.ts';
import { groupPattern } from '../core/input/error-pattern.ts';
import { decodeGroupId, encodeGroupId } from '../core/input/group-id.ts';
import { failureReasons, type FailureReason } from '../core/job/states.ts';
import { nextTurn } from '../core/loops/waiting.ts';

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
   * numbers other than statuses and error codes. Not masked; null if there is no error.
   */
  readonly pattern: string | null;
  /** How many of the examined jobs belong to the group. */
  readonly count: number;
  /** When its most recent job finished. */
  readonly last: Date;
  /** Its most recent jobs, up to five. */
  readonly examples: readonly JobKey[];
  /** @internal What the store returned for it, most recent first. A copied group lacks it. */
  readonly members?: readonly BriefJob[];
}

/** The return value of `deadLetters.groups()`. */
export interface DeadLetterGroups {
  /** Largest first. */
  readonly groups: readonly DeadLetterGroup[];
  /** If set, dead letters that finished before this time may exist and weren't examined. */
  readonly searchedTo: Date | null;
}

/** The option that replaces the grouping of `admin.overview()`. Registered, like those of `internal-api/keys.ts`. */
export const failedGroups: unique symbol = Symbol.for('mikro-orm-jobs.failedGroups');

export interface FailedGroupsOption {
  readonly [failedGroups]?: (filter: JobFilter) => Promise<DeadLetterGroups>;
}

export const deadStates = ['failed', 'interrupted', 'cancelled'] as const;
export type DeadState = (typeof deadStates)[number];

/** How many dead letters an overview or a page groups. Both are polled, and take time in proportion to it. */
export const maxPolled = 2000;

const maxExamples = 5;
const scanBatchSize = 250;
/** Precedes an error's class and code in a group's id, where other groups have a hash. */
const kindPrefix = 'kind:';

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
  // A scan gives each state an equal share, although one state usually has nearly all dead letters.
  const examine = Math.max(newest * (filter.states?.length ?? 1), maxCount);
  const request = { order: 'ended', after: null, limit: newest, examine, listed: maxExamples } as const;
  const { jobs, next, searchedTo } = await store.searchBriefly(filter, request);
  const end = next === null ? null : (searchedTo ?? next.at);

  // If every error has its own text, their patterns take long enough to stall an executor in the same process.
  const patternOf = memoized(groupPattern);
  for (const [index, job] of jobs.entries()) {
    patternOf(errorOf(job) ?? '');
    if (index % 1000 === 999) await nextTurn();
  }

  return Object.freeze({ groups: grouped(jobs, patternOf, hashOf), searchedTo: end === null ? null : dateOf(end) });
}

/**
 * Regroups dead letters by the class and code of their errors, which take the place of `pattern`. Nothing in the result
 * depends on the rest of an error, not even the order of ties.
 */
export function groupsByKind(groups: readonly DeadLetterGroup[]): readonly DeadLetterGroup[] {
  const jobs = groups.flatMap(group => group.members!).sort((a, b) => +b.finishedAt! - +a.finishedAt!);

  return grouped(jobs, memoized(kindOf), kind => kind && kindPrefix + kind)
    .map(group => ({ ...group, examples: [] }))
    .sort((a, b) => b.count - a.count || +b.last - +a.last || compareTexts(a.id, b.id));
}

/** Whether the id is one of `groupsByKind()`. @throws InvalidOptionError if it isn't a group's id */
export function isGroupByKind(id: string): boolean {
  return parsed(id)[4]?.startsWith(kindPrefix) ?? true;
}

/** @param jobs most recently finished first */
function grouped(
  jobs: readonly BriefJob[],
  patternOf: (error: string) => string,
  idPartOf: (pattern: string | null) => string | null,
): readonly DeadLetterGroup[] {
  const patternIn = (job: BriefJob, error = errorOf(job)) => (error === null ? null : patternOf(error));
  const byTraits = Map.groupBy(jobs, job => {
    return JSON.stringify([job.state, job.name, job.version, job.failureReason, patternIn(job)]);
  });

  const groups = [...byTraits.values()].map(members => {
    const { name, version, failureReason: reason, ...latest } = members[0]!;
    const [state, last, pattern] = [latest.state as DeadState, latest.finishedAt!, patternIn(members[0]!)];
    const group = {
      id: encodeGroupId([state, name, version, reason, idPartOf(pattern), last.getTime()] satisfies IdFields),
      name,
      version,
      state,
      reason,
      pattern,
      count: members.reduce((sum, { count = 1 }) => sum + count, 0),
      last,
      examples: Object.freeze(members.slice(0, maxExamples).map(({ scope, id }) => Object.freeze({ scope, id }))),
    };

    // Not enumerable, so that a group stays plain data for JSON and comparisons.
    return Object.freeze(Object.defineProperty(group, 'members', { value: members }));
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
   * The class and code of the group's error, for the audit log, where no payload can mask what an error quotes. Null until
   * `in` has found a job of the group, because the id has only a hash.
   */
  readonly errorKind: () => string | null;
  readonly in: (store: JobLister) => JobLister;
}

/** @throws InvalidOptionError if `id` isn't a valid group id */
export function jobsOfGroup(id: string): GroupedJobs {
  const [state, name, version, reason, idPart, last] = parsed(id);
  const partOf = memoized(hashOf);
  const idPartOf = (error: string) =>
    idPart?.startsWith(kindPrefix) ? kindPrefix + kindOf(error) : partOf(groupPattern(error));
  let found: string | null = null;
  const isMember = (job: BriefJob) => {
    const error = errorOf(job);
    const isAlike = job.state === state && job.name === name && job.version === version && job.failureReason === reason;
    if (!isAlike || (error === null ? null : idPartOf(error)) !== idPart) {
      return false;
    }

    found ??= error;
    return true;
  };

  return {
    errorKind: () => found && kindOf(found),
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

function listerOfMembers(store: JobLister, isMember: (job: BriefJob) => boolean): JobLister {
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
    search: (filter, request) => pageOfMembers(store, filter, request, isMember),
    searchBriefly: async (filter, request) => {
      const found = await store.searchBriefly(filter, request);
      return { ...found, jobs: found.jobs.filter(isMember) };
    },
  };
}

/**
 * Reads a page of a group's jobs. If jobs with other errors are interleaved, it looks for the page's jobs among as many
 * as `groups()` counts by default, and sets `searchedTo` if the page still isn't full.
 */
async function pageOfMembers(
  store: JobLister,
  filter: JobFilter,
  request: SearchRequest,
  isMember: (job: BriefJob) => boolean,
): Promise<SearchAnswer> {
  const { limit } = request;
  const examine = request.examine ?? maxCount;
  const near = await store.search(filter, { ...request, examine });
  if (near.next === null || near.jobs.every(isMember)) {
    return { ...near, jobs: near.jobs.filter(isMember) };
  }

  const far = await store.searchBriefly(filter, { ...request, examine, limit: maxCount, listed: limit + 1 });
  // With one job more than fits on the page, the store returns the position of the next page.
  // The filter is lazy, because `isMember` computes the pattern of each error.
  const members = far.jobs.values().filter(isMember);
  const wanted = members.take(limit + 1).toArray();
  const keys = new Set(wanted.map(keyOf));
  const page = await store.search({ ...filter, ids: wanted.map(({ id }) => id) }, { ...request, examine: Infinity });
  const jobs = page.jobs.filter(job => keys.has(keyOf(job)) && isMember(job));
  if (page.next !== null && jobs.length < wanted.length) {
    return { ...page, jobs };
  }

  const { next, searchedTo } = far;
  return { jobs, next, searchedTo: next === null || jobs.length === limit ? null : (searchedTo ?? next.at) };
}

function keyOf({ scope, id }: JobKey): string {
  return JSON.stringify([scope, id]);
}

function kindOf(error: string): string {
  return errorKind(error).text;
}

export function errorOf({
  lastErrorMessage,
  lastError,
}: BriefJob & { readonly lastError?: string | null }): string | null {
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
