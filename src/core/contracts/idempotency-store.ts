import type { AttemptRef } from './attempt.ts';
import type { Micros } from '../basics/clock.ts';

/**
 * The storage behind `job.once`: claims on idempotency keys, and their results. All jobs of a scope share its keys.
 * Every call is atomic, and every write checks the attempt's fencing token. Times are compared with the store's
 * `Clock`. Keys and scopes are compared byte for byte. If the attempt's job doesn't run under its token, `claimKey` and
 * `completeKey` return `lost` and write nothing.
 */
export interface IdempotencyStore {
  /**
   * Claims the key for an attempt, unless it has an unexpired result or is held by another attempt that still owns its
   * job. Of several concurrent attempts, one gets it. Claiming again succeeds for the attempt that holds the key.
   *
   * To detect that a key is held by a stale token, read the claim and its owner's job in one consistent read. Then
   * update the claim only if it still has the token that you read: a token that has ended never becomes current again.
   * Comparing an older read of the jobs with a newer claim could take the key from an owner that has just started.
   *
   * @param expiresAt when other attempts may take the key even if this one still owns its job
   */
  claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;

  /**
   * Stores the result for an attempt that owns its job and holds the key. An expired claim counts as held until another
   * attempt takes it.
   *
   * @param value a JSON string; null if there is no result
   */
  completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<'completed' | 'lost'>;

  /** Releases the key if this attempt holds it and hasn't completed it. */
  releaseKey(attempt: AttemptRef, key: string): Promise<void>;

  /**
   * Deletes at most `limit` expired results and claims, but not a key that has been taken meanwhile.
   *
   * @returns how many it deleted
   */
  pruneKeys(limit: number): Promise<number>;
}

/**
 * `claimed`: the caller does the work. `completed`: `value` is the stored result. `in_progress`: another attempt holds
 * the key. `lost`: the caller's token is stale.
 */
export type ClaimKeyAnswer =
  | { readonly answer: 'claimed' | 'in_progress' | 'lost' }
  | { readonly answer: 'completed'; readonly value: string | null };
