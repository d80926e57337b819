import type { Clock } from '../../core/basics/clock.ts';
import type { Lane } from '../../core/contracts/job-queries.ts';
import { maxCounted, type Problem } from '../monitoring/problems.ts';
import type { ControlStores } from '../with-stores.ts';
import { lanesSince, readDueKeys, type DueLanes } from './key-lag.ts';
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
  /** The lanes, with `firstDueAt` as the time from which their lag counts. */
  readonly lagging: readonly Lane[];
  /** The same without the keys that are full, whose jobs an idle executor can't start. */
  readonly startable: readonly Lane[];
  readonly problems: readonly Problem[];
}

/** How many ordered keys are checked for an interrupted parent, at one statement each. */
const maxAwaitingKeys = 20;

export async function readKeyFacts(
  { jobs, limits }: Pick<ControlStores, 'jobs' | 'limits'>,
  lanes: readonly Lane[],
  clock: Clock,
  late?: AbortSignal,
): Promise<KeyFacts> {
  const reader = await KeyReader.open(limits, clock, late);
  const notable = await reader.notable({ after: '', limit: maxListed });
  const full = notable.filter(key => key.full !== null).length;
  const paused = notable.filter(key => key.settings.isPaused).length;
  const isMore = notable.length === maxListed;
  const due = await readDueKeys(reader, lanes);
  const blockers = [
    ...(await reader.blocked(maxCounted)).map(({ key, first }) => ({ key, scope: first!.scope, id: first!.id })),
    ...(await interruptedParents(jobs, due, late)),
  ];

  return {
    ...((full + paused > 0 || isMore) && { counts: { full, paused, isMore } }),
    lagging: lanesSince(due, clock.now()),
    startable: lanesSince({ ...due, keys: due.keys.filter(({ reading }) => !reading?.full) }, clock.now()),
    problems: blockers.slice(0, maxCounted).map(each => ({ code: 'key_blocked', ...each, affectsHealth: true })),
  };
}

/** The interrupted jobs that the first jobs of ordered keys wait for. The keys that have been due longest are checked. */
async function interruptedParents(jobs: ControlStores['jobs'], { keys }: DueLanes, late?: AbortSignal) {
  const awaiting = new Map(
    [...keys]
      .sort((a, b) => a.due.firstDueAt - b.due.firstDueAt)
      .flatMap(({ reading }) =>
        reading?.limit.ordered && reading.first?.state === 'awaiting' ? [[reading.key, reading.first] as const] : [],
      ),
  );

  const found = [];
  for (const [key, { scope, id }] of [...awaiting].slice(0, maxAwaitingKeys)) {
    late?.throwIfAborted();
    const parent = (await jobs.awaitedParents({ scope, id })).find(({ state }) => state === 'interrupted');
    if (parent !== undefined) found.push({ key, scope, id: parent.id });
  }
  return found;
}
