import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';

/** An idempotency key of `job.once()`: a claim in progress, or a stored result. */
export interface StoredKey {
  readonly hash: string;
  readonly state: 'in_progress' | 'completed';
  readonly owner: JobKey & { readonly token: string };
  readonly expiresAt: Micros;
  readonly value: string | null;
}
