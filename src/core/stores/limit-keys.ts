import { microsOfMs, type Micros } from '../basics/time.ts';
import type { PrunePolicy } from '../contracts/prune-policy.ts';
import type { DefinedLimit, KeyChange, KeySettings } from '../contracts/queries/limit-queries.ts';
import { maxPeriodMs } from '../input/limit-ranges.ts';
import type { AuditNote } from './audit-note.ts';

/** The settings of a key that no operator has changed. */
export const defaultKeySettings: KeySettings = Object.freeze({
  isPaused: false,
  concurrency: null,
  rate: null,
  changedBy: null,
  updatedAt: null,
});

/** Whether a key is paused or overridden. */
export function isConfigured({ isPaused, concurrency, rate }: KeySettings): boolean {
  return isPaused || concurrency !== null || rate !== null;
}

export function noteOfKeyChange(key: string, change: KeyChange): AuditNote {
  const note = { scope: null, target: key, answer: 'done' };

  return 'isPaused' in change
    ? { ...note, action: change.isPaused ? 'pause_key' : 'resume_key', details: {} }
    : { ...note, action: 'limit_key', details: { ...change } };
}

/** The jobs with a limit key that must outlive their retention period. */
export interface SparedJobs {
  /** Those that finished at or after this time: a rate limit may still count their attempts. */
  readonly finishedFrom: Micros | null;
  /** The interrupted jobs of the definitions with these names, which hold an ordered key. */
  readonly orderedNames: readonly string[];
}

/** False if the policy deletes no job that a limit could need, as with the default retention. */
export function mayNeedSparing({ finishedBefore }: PrunePolicy, now: Micros): boolean {
  const isRecent = (before: Micros | null) => before !== null && before > now - microsOfMs(maxPeriodMs);
  return finishedBefore.interrupted !== null || Object.values(finishedBefore).some(isRecent);
}

/**
 * @param defined the limits of all stored executors. Those of stopped ones count too, because they may be restarting
 * @param overriddenMs the longest period that an operator has set; 0 if there is none
 */
export function sparedJobs(defined: readonly DefinedLimit[], overriddenMs: number, now: Micros): SparedJobs {
  const longestMs = defined.reduce((ms, { limit }) => Math.max(ms, limit.rate?.perMs ?? 0), overriddenMs);

  return {
    finishedFrom: longestMs === 0 ? null : now - microsOfMs(longestMs),
    orderedNames: [...new Set(defined.filter(({ limit }) => limit.ordered).map(({ name }) => name))],
  };
}
