import type { Limit } from '../job/limit.ts';

/** An entry of `ClaimRequest.definitions`, as the built-in stores read it. Without `limit`, a claim ignores keys. */
export interface LimitedDefinition {
  readonly name: string;
  readonly version: string;
  readonly limit?: Limit;
}

/** What the built-in stores accept in a claim, from a caller that uses a new store for each claim. */
export interface TurnsRequest {
  /** Holds the order in which keys take turns (see `Turns`). The claim updates this map instead of the store's own. */
  readonly turns?: TurnOrders;
}

export type TurnOrders = Map<string, { readonly waiting: readonly string[]; readonly served: readonly string[] }>;

/** Marks a store whose `claim` and `tryStart` obey limits per key. */
export interface EnforcesLimits {
  readonly enforcesLimits: true;
}

/** A limit key with its settings and its load. */
export interface LimitKeyStatus {
  readonly key: string;
  /** Whether starting its jobs is suspended. Running jobs continue. */
  readonly isPaused: boolean;
  /** The limits that apply: the override, otherwise those of the definitions that active executors handle. */
  readonly limit: Limit;
  /** What `limits.set` has set; null if nothing. */
  readonly override: Pick<Limit, 'concurrency' | 'rate'> | null;
  readonly running: number;
  /** The limit that lets no further job start now; null if there is room. */
  readonly full: 'concurrency' | 'rate' | null;
  /** When the rate limit allows the next start; null unless the rate is used up. */
  readonly nextStartAt: Date | null;
  /** The `actor` of the last change to the settings; null if none was given. */
  readonly changedBy: string | null;
  /** Null if the settings were never changed. */
  readonly updatedAt: Date | null;
}
