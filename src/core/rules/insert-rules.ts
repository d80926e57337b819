import { InvalidSubmissionError, JobIdentityConflictError, type IdentityDifference } from '../basics/errors.ts';
import { keyText, type JobKey } from '../basics/job-key.ts';
import type { Micros } from '../basics/clock.ts';
import { convertsTo } from '../job/converts-to.ts';
import { definedOf } from '../job/dedupe.ts';
import { isTooLate, type Expiry } from '../job/expiry.ts';
import { orderedKeyOf, type LimitKeys } from '../job/limit.ts';
import type { JobSnapshot, Matched } from '../job/snapshot.ts';
import type { JobState } from '../job/states.ts';
import type { Submission } from '../job/submission.ts';

/** The fields that must be equal for a submission to count as a repeat of the job stored under its scope and id. */
export type RequestFields = Pick<Submission, 'name' | 'version' | 'payload' | 'queue' | 'maxAttempts' | 'notBefore'>;

/**
 * Returns the differences between a submission and the job stored under its scope and id; an empty array means the same
 * request. Strings are compared exactly, JSON isn't normalized, and a missing `notBefore` differs from one that equals
 * the creation time. A job that the submission's definition converts to the same payload differs at most in `notBefore`.
 */
export function differencesBetween(stored: RequestFields, submitted: RequestFields): IdentityDifference[] {
  const plain = (['name', 'version', 'queue', 'maxAttempts'] as const)
    .filter(field => stored[field] !== submitted[field])
    .map(field => ({ field, stored: stored[field], submitted: submitted[field] }));
  const payload = stored.payload === submitted.payload ? [] : [{ field: 'payload' as const }];
  const notBefore =
    stored.notBefore?.getTime() === submitted.notBefore?.getTime()
      ? []
      : [{ field: 'notBefore' as const, stored: stored.notBefore, submitted: submitted.notBefore }];

  return plain.length > 0 && convertsTo(submitted, stored, submitted.payload)
    ? notBefore
    : [...plain, ...payload, ...notBefore];
}

/** @throws JobIdentityConflictError */
export function assertSameRequest(stored: RequestFields, submitted: Submission): void {
  const differences = differencesBetween(stored, submitted);
  if (differences.length > 0) {
    throw new JobIdentityConflictError({ scope: submitted.scope, id: submitted.id }, differences);
  }
}

/**
 * The expiry by which the holder of a job's `dedupe` key is too late to start, if it is. Such a holder gives up its key,
 * but stays queued: only an executor knows the failure job that its expiry needs.
 */
export function expiryOfHolder(
  { dedupe }: Pick<Submission, 'dedupe'>,
  holder: { readonly state: JobState; readonly nextRunAt: Micros; readonly attemptCount: number },
  now: Micros,
): Expiry | undefined {
  const expiry = definedOf(dedupe)?.expiry;
  return expiry && holder.state === 'queued' && isTooLate(holder, expiry, now) ? expiry : undefined;
}

/** Whether a job that has never started waits for a release that accepts its payload. */
export function isRefused(job: Pick<JobSnapshot, 'state' | 'failureReason' | 'attemptCount'>): boolean {
  return job.state === 'queued' && job.failureReason === 'payload_invalid' && job.attemptCount === 0;
}

/** A submission, and the job that it created or matched. */
interface StagedSubmission {
  readonly submission: Submission;
  readonly job: JobKey;
  readonly matched: Matched;
}

/**
 * Returns the parent ids of each new job of a `stage()` or `submit()` call. A parent that was deduplicated by its
 * unique key, and so not stored, is replaced by the job that holds the key. The map is empty if no submission was
 * deduplicated that way.
 * @throws InvalidSubmissionError if the replacement creates a dependency cycle within the call
 */
export function parentsByKey(staged: readonly StagedSubmission[]): ReadonlyMap<Submission, readonly string[]> {
  const holders = new Map(
    staged
      .filter(({ matched }) => matched === 'uniqueKey')
      .map(({ submission, job }) => [keyText(submission), job.id] as const),
  );
  if (holders.size === 0) {
    return new Map();
  }

  const created = staged.filter(({ matched }) => matched === 'none').map(({ submission }) => submission);
  const parents = new Map(
    created.map(child => {
      const ids = child.after.map(id => holders.get(keyText({ scope: child.scope, id })) ?? id);
      return [child, [...new Set(ids)]] as const;
    }),
  );
  refuseCircle([...parents].map(([child, after]) => ({ ...child, after })));

  return parents;
}

interface Node {
  readonly submission: Pick<Submission, 'scope' | 'id' | 'after' | 'limitKey'>;
  readonly children: Node[];
  /** Parents in the same call that the sort hasn't reached yet. */
  openParents: number;
}

/**
 * Checks the jobs of one `stage()` or `submit()` call for a dependency cycle, with a topological sort in linear time.
 * A job of an ordered key also waits for the previous job of that key.
 *
 * @throws InvalidSubmissionError if their dependencies form a cycle, so that none of them would ever start
 */
export function refuseCircle(submissions: ReadonlyArray<Node['submission']>): void {
  if (submissions.every(({ after }) => after.length === 0)) {
    return;
  }

  const nodes = new Map<string, Node>(
    submissions.map(submission => [keyText(submission), { submission, children: [], openParents: 0 }]),
  );
  const lastOfKey = new Map<string | undefined, Node>();
  for (const node of nodes.values()) {
    const { scope, after } = node.submission;
    const key = orderedKeyOf(node.submission);
    const parents = [...after.map(id => nodes.get(keyText({ scope, id }))), lastOfKey.get(key)];
    for (const parent of parents.filter(parent => parent !== undefined)) {
      parent.children.push(node);
      node.openParents++;
    }
    if (key !== undefined) {
      lastOfKey.set(key, node);
    }
  }

  // The loop also visits the nodes that it appends.
  const sorted = [...nodes.values()].filter(({ openParents }) => openParents === 0);
  for (const { children } of sorted) {
    for (const child of children) {
      if (--child.openParents === 0) {
        sorted.push(child);
      }
    }
  }

  const blocked = [...nodes.values()].find(({ openParents }) => openParents > 0);
  if (blocked !== undefined) {
    const advice = lastOfKey.size === 0 ? '' : '. With `limit.ordered`, list a parent before its children';
    const rule = `not form a cycle: "${blocked.submission.id}" would wait for itself${advice}`;
    throw new InvalidSubmissionError('after', rule);
  }
}

/** The distinct keys of the submissions whose definitions have `limit.ordered`. */
export function orderedKeysOf(submissions: readonly LimitKeys[]): string[] {
  return [...new Set(submissions.filter(isOrdered).map(({ limitKey }) => limitKey!))];
}

export function isOrdered(submission: LimitKeys): boolean {
  return orderedKeyOf(submission) !== undefined;
}

/**
 * The creation time of a new job. An ordered key runs its jobs by that time, so it is moved past those of the key's
 * other jobs: a process whose clock is behind must not overtake them.
 *
 * @param newest the latest creation time among the jobs that hold each ordered key. This call updates it.
 */
export function creationTimeOf(submission: LimitKeys, proposed: Micros, newest: Map<string, Micros>): Micros {
  const key = orderedKeyOf(submission);
  if (key === undefined) {
    return proposed;
  }

  const createdAt = Math.max(proposed, (newest.get(key) ?? -1) + 1);
  newest.set(key, createdAt);
  return createdAt;
}
