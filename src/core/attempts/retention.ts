import { durationMs, type Duration } from '../basics/duration.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import { checkKnown } from '../basics/known-options.ts';
import { finishedStates, type FinishedState } from '../job/states.ts';
import type { Limit } from '../job/limit.ts';

/**
 * How long finished jobs are kept, by state: at least one minute, or `false` for forever. A deleted job no longer
 * deduplicates its id, so the same request then creates a new job.
 */
export interface Retention {
  /** @default '30d' */
  readonly succeeded?: Duration | false;
  /** @default '30d' */
  readonly cancelled?: Duration | false;
  /** Permanently failed jobs (dead letters). @default false */
  readonly failed?: Duration | false;
  /** Interrupted jobs, whose last attempt may have done part of its work. @default false */
  readonly interrupted?: Duration | false;
  /** Entries of the audit trail; see `admin.audit()`. @default '365d' */
  readonly audit?: Duration | false;
}

/** `Retention` with defaults applied, in milliseconds; null means forever. */
export type ResolvedRetention = Readonly<Record<FinishedState | 'audit', number | null>>;

const defaults = { succeeded: '30d', cancelled: '30d', failed: false, interrupted: false, audit: '365d' } as const;
const kinds = [...finishedStates, 'audit'] as const;
/**
 * The shortest retention. If the database's response is lost, an executor repeats the write of an attempt's outcome,
 * and the job must still exist then.
 */
const shortestMs = 60_000;

/**
 * How long a child or batch owner that ended without success keeps the results that its retry would read. Not as long as
 * the dead letter itself, which may stay forever: every pruning batch scans past the spared jobs.
 */
export const resultGraceMs = 30 * 86_400_000;

/** @param retention `false`: everything is kept forever */
export function resolveRetention(retention: Retention | false = {}): ResolvedRetention {
  if (retention !== false && (typeof retention !== 'object' || retention === null)) {
    throw new InvalidOptionError('retention', 'be an object, or `false`', retention);
  }

  const given: Retention = retention === false ? {} : retention;
  checkKnown(given, kinds, 'retention.');
  const kept = kinds.map(kind => {
    // Defaults replace only undefined, never null, which the user may have intended as "forever".
    const { [kind]: duration = retention === false ? false : defaults[kind] } = given;
    return [kind, duration === false ? null : keptMs(duration, `retention.${kind}`)] as const;
  });

  return Object.freeze(Object.fromEntries(kept) as Record<FinishedState | 'audit', number | null>);
}

/** @throws InvalidOptionError if jobs would be deleted while one of these rate limits counts their attempts */
export function checkRetentionCovers(retention: ResolvedRetention, limits: readonly Limit[] = []): void {
  const longestMs = Math.max(0, ...limits.map(({ rate }) => rate?.perMs ?? 0));
  const state = finishedStates.find(each => (retention[each] ?? Infinity) < longestMs);

  if (state !== undefined) {
    const rule = `be at least the longest \`limit.rate.per\` of the handlers (${longestMs} ms), because a rate limit counts stored attempts`;
    throw new InvalidOptionError(`retention.${state}`, rule, retention[state]);
  }
}

function keptMs(duration: Duration, option: string): number {
  const ms = durationMs(duration, option);
  if (ms < shortestMs) {
    throw new InvalidOptionError(option, 'be at least one minute, or `false` for no limit', duration);
  }

  return ms;
}
