import type { Duration } from '../basics/duration.ts';

/** The `limit` option of `defineJob`. The limits hold for each key, across all processes. */
export interface LimitOptions<Payload = never> {
  /**
   * Returns the job's key, 1 to 128 characters, or null for a job without limits. It is called once, at `create`. Keys
   * are shared by all scopes and definitions, and take turns.
   * @default one key for the whole definition
   */
  readonly key?: (payload: Payload) => string | null;
  /** The maximum number of running jobs of a key. @default no limit */
  readonly concurrency?: number;
  /** The maximum number of starts of a key in any period, retries included. @default no limit */
  readonly rate?: RateLimit;
  /** Runs the jobs of a key one at a time, in the order in which they were enqueued. @default false */
  readonly ordered?: boolean;
}

/** At most `max` starts in any period of length `per`, which is at most a day. */
export interface RateLimit {
  readonly max: number;
  readonly per: Duration;
}

/** The limits of a key. Null means no limit. */
export interface Limit {
  readonly concurrency: number | null;
  readonly rate: { readonly max: number; readonly perMs: number } | null;
  readonly ordered: boolean;
}

/** What an operator has set for a key. Null leaves that limit to the definition. */
export interface LimitOverride extends Pick<Limit, 'concurrency' | 'rate'> {
  readonly isPaused: boolean;
}

/**
 * The stored key of a job whose `key` function returned null. It puts the job into the index by key, so that a claim
 * finds it without reading the jobs that wait for full keys.
 */
export const unlimitedKey = '';

/** Whether a stored key is one that limits apply to. */
export function isRealKey(key: unknown): key is string {
  return typeof key === 'string' && key !== unlimitedKey;
}

/** The limits that apply to a key. An operator's values win, except that an ordered key runs one job at a time. */
export function effectiveLimit(defined: Limit, override: LimitOverride | null): Limit {
  return {
    concurrency: defined.ordered ? 1 : (override?.concurrency ?? defined.concurrency),
    rate: override?.rate ?? defined.rate,
    ordered: defined.ordered,
  };
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
export const limitField = Symbol.for('mikro-orm-jobs.definition.limit');

/** The limits of a definition; undefined if it has no `limit` option. */
export function limitOf(definition: object): Limit | undefined {
  return (definition as { readonly [limitField]?: Limit })[limitField];
}
