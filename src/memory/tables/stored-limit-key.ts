import type { Micros } from '../../core/basics/clock.ts';
import type { LimitOverride } from '../../core/job/limit.ts';

/** An operator's settings for a limit key. */
export interface StoredLimitKey extends LimitOverride {
  readonly key: string;
  readonly changedBy: string | null;
  readonly updatedAt: Micros;
}
