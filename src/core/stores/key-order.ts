import type { Micros } from '../basics/time.ts';
import { orderedKeyOf, type LimitKeys } from '../job/limit-key.ts';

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
