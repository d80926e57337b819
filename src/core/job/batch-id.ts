import type { Micros } from '../basics/clock.ts';
import { firstIdAt, timedId } from '../basics/timed-id.ts';

const prefix = 'batch ';

/** @param at a time of the creation clock, taken before the first member is staged */
export function newBatchId(at: Micros): string {
  return prefix + timedId(at);
}

/**
 * Whether a job is older than its first batch, and so became a member only through its id or `dedupe` key. The ids of
 * version 1.6 have no time.
 */
export function predatesBatch(createdAt: Micros, firstBatchId: string): boolean {
  const uuid = firstBatchId.slice(prefix.length);
  return uuid[14] === '7' && firstIdAt(createdAt + 1) <= uuid;
}
