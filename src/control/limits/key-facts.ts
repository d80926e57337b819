import type { Clock } from '../../core/basics/clock.ts';
import type { Lane } from '../../core/contracts/queries/lane-queries.ts';
import type { LimitKeyStore } from '../../core/contracts/queries/limit-queries.ts';
import { maxCounted, type Problem } from '../monitoring/problems.ts';
import { startableLanes } from './key-lag.ts';
import { KeyReader, maxListed } from './key-reader.ts';

/** How many limit keys let no job start. A key that is both full and paused is in both counts. */
export interface LimitKeyCounts {
  readonly full: number;
  readonly paused: number;
  /** Whether counting stopped after 1,000 full, paused or overridden keys. */
  readonly isMore: boolean;
}

/** What limit keys add to an overview. */
export interface KeyFacts {
  /** Absent while no key is full or paused. */
  readonly counts?: LimitKeyCounts;
  /** The lanes, with `firstDueAt` as the time since which one of their jobs could have started. */
  readonly startable: readonly Lane[];
  readonly problems: readonly Problem[];
}

export async function readKeyFacts(
  store: LimitKeyStore,
  lanes: readonly Lane[],
  clock: Clock,
  late?: AbortSignal,
): Promise<KeyFacts> {
  const reader = await KeyReader.open(store, clock, late);
  const notable = await reader.notable({ after: '', limit: maxListed });
  const full = notable.filter(key => key.full !== null).length;
  const paused = notable.filter(key => key.settings.isPaused).length;
  const isMore = notable.length === maxListed;

  return {
    ...((full + paused > 0 || isMore) && { counts: { full, paused, isMore } }),
    startable: await startableLanes(reader, lanes, clock.now()),
    problems: (await reader.blocked(maxCounted)).map(({ key, first }) => {
      return { code: 'key_blocked', key, scope: first!.scope, id: first!.id, affectsHealth: true };
    }),
  };
}
