import { dateOf, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Backlog, Lane } from '../../core/contracts/job-queries.ts';
import type { DueKey, LaneName } from '../../core/contracts/limits.ts';
import { maxCounted, type Problem } from '../monitoring/problems.ts';
import { backlogOf } from '../monitoring/queue-lag.ts';
import type { ControlStores } from '../with-stores.ts';
import { KeyReader, maxListed, type KeyReading } from './key-reader.ts';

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

/** How many keys are read that only the sample of overdue jobs has found. */
const maxMissedKeys = 100;

/** @param overdue the result of `Store.sampleDueJobs` */
export async function readKeyFacts(
  { jobs, limits }: Pick<ControlStores, 'jobs' | 'limits'>,
  lanes: readonly Lane[],
  overdue: readonly DueKey[],
  clock: Clock,
  late?: AbortSignal,
): Promise<KeyFacts> {
  const reader = await KeyReader.open(limits, clock, late);
  const notable = await reader.notable({ after: '', limit: maxListed });
  const full = notable.filter(key => key.full !== null).length;
  const paused = notable.filter(key => key.settings.isPaused).length;
  const isMore = notable.length === maxListed;
  const due = await readDueKeys(reader, lanes, overdue);
  const held = await reader.held(maxCounted, await interruptedParents(jobs, due, late));

  return {
    ...((full + paused > 0 || isMore) && { counts: { full, paused, isMore } }),
    lagging: lanesSince(due, clock.now()),
    startable: lanesSince({ ...due, keys: due.keys.filter(({ reading }) => !reading?.full) }, clock.now()),
    problems: held.map(each => ({ code: 'key_blocked', ...each, affectsHealth: true })),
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
    const since = parent && (await jobs.get({ scope, id: parent.id }))?.finishedAt;
    if (since) found.push({ key, scope, id: parent.id, since });
  }
  return found;
}

/** Like `jobs.backlog()`, but the lag leaves out the time for which a key's limits hold jobs back. */
export async function backlogBeyondKeys({ jobs, limits }: ControlStores, clock: Clock): Promise<Backlog[]> {
  const reader = await KeyReader.open(limits, clock);
  const list = reader.definitions.length === 0 ? null : await jobs.lanes();
  if (list === null || list.isMore) {
    return jobs.backlog();
  }

  const now = clock.now();
  return backlogOf(lanesSince(await readDueKeys(reader, list.lanes), now), Math.floor(now / 1000));
}

/** Lanes, and the due keys of those that have a `limit`. */
interface DueLanes {
  readonly lanes: readonly Lane[];
  readonly isLimited: (lane: Lane) => boolean;
  /** `reading` is null for jobs without a key. */
  readonly keys: ReadonlyArray<{ readonly due: DueKey; readonly reading: KeyReading | null }>;
}

async function readDueKeys(
  reader: KeyReader,
  lanes: readonly Lane[],
  overdue: readonly DueKey[] = [],
): Promise<DueLanes> {
  const isLimited = (lane: Lane) => lane.due > 0 && reader.limitOf(lane) !== undefined;
  const found = lanes.some(isLimited) ? await reader.dueKeys() : [];
  const sampled = overdue.filter(job => reader.limitOf(job) !== undefined);
  const all = [...found, ...missedKeys(found, sampled)];
  const keyed = all.filter(({ key }) => key !== null);
  const readings = await reader.read(keyed.map(each => ({ key: each.key!, definition: each })));
  const unkeyed = all.filter(({ key }) => key === null).map(due => ({ due, reading: null }));

  return { lanes, isLimited, keys: [...unkeyed, ...keyed.map((due, index) => ({ due, reading: readings[index]! }))] };
}

/** The keys that have been due for longer than `found` says, if it has them at all. */
function missedKeys(found: readonly DueKey[], sampled: readonly DueKey[]): DueKey[] {
  const earliest = new Map<string, DueKey>();
  for (const due of [...found, ...sampled]) {
    const id = JSON.stringify([idOf(due), due.key]);
    if (due.firstDueAt < (earliest.get(id)?.firstDueAt ?? Infinity)) earliest.set(id, due);
  }

  const known = new Set(found);
  return [...earliest.values()].filter(due => !known.has(due)).slice(0, maxMissedKeys);
}

/** Moves the `firstDueAt` of lanes with a `limit` to the time from which their lag counts. */
function lanesSince({ lanes, isLimited, keys }: DueLanes, now: Micros): Lane[] {
  const earliest = new Map<string, Micros>();
  for (const { due, reading } of keys) {
    const since = reading === null ? due.firstDueAt : waitingSince(due, reading);
    earliest.set(idOf(due), Math.min(earliest.get(idOf(due)) ?? now, since));
  }

  return lanes.map(lane => (isLimited(lane) ? { ...lane, firstDueAt: dateOf(earliest.get(idOf(lane)) ?? now) } : lane));
}

/**
 * A key that works through a backlog at its limit has room for an instant before each start. Its wait therefore counts
 * from its last activity, or the lag would jump between zero and the age of the backlog. That includes a key at its
 * concurrency limit, so that handlers that hang show as lag.
 *
 * @returns a time in the future if the wait is intended
 */
function waitingSince(due: DueKey, { settings, limit, first, last, rateOpensAt }: KeyReading): Micros {
  if (settings.isPaused) {
    return Infinity;
  }
  if (limit.concurrency === null && limit.rate === null) {
    return due.firstDueAt;
  }

  const since = Math.max(due.firstDueAt, last?.at ?? 0, rateOpensAt ?? 0, settings.updatedAt ?? 0);
  if (!limit.ordered || first?.state === 'running') {
    return since;
  }
  return first?.state === 'queued' && idOf(first) === idOf(due) ? Math.max(since, first.nextRunAt) : Infinity;
}

function idOf({ queue, name, version }: LaneName): string {
  return JSON.stringify([queue, name, version]);
}
