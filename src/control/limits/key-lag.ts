import type { Clock } from '../../core/basics/clock.ts';
import { dateOf, type Micros } from '../../core/basics/time.ts';
import type { Backlog } from '../../core/contracts/queries/job-queries.ts';
import type { Lane } from '../../core/contracts/queries/lane-queries.ts';
import type { DueKey, LaneName } from '../../core/contracts/queries/limit-queries.ts';
import { backlogOf } from '../monitoring/queue-lag.ts';
import type { ControlStores } from '../with-stores.ts';
import { KeyReader, type KeyReading } from './key-reader.ts';

/** Like `jobs.backlog()`, but the lag leaves out the time for which a key's limits hold jobs back. */
export async function backlogBeyondKeys({ jobs, limits }: ControlStores, clock: Clock): Promise<Backlog[]> {
  const reader = await KeyReader.open(limits, clock);
  const list = reader.definitions.length === 0 ? null : await jobs.lanes();
  if (list === null || list.isMore) {
    return jobs.backlog();
  }

  const now = clock.now();
  return backlogOf(await startableLanes(reader, list.lanes, now), Math.floor(now / 1000));
}

/** Moves the `firstDueAt` of lanes with a `limit` to the time since which one of their jobs could have started. */
export async function startableLanes(reader: KeyReader, lanes: readonly Lane[], now: Micros): Promise<readonly Lane[]> {
  const isLimited = (lane: Lane) => lane.due > 0 && reader.limitOf(lane) !== undefined;
  if (!lanes.some(isLimited)) {
    return lanes;
  }

  const due = await reader.dueKeys();
  const keyed = due.filter(({ key }) => key !== null);
  const readings = await reader.read(keyed.map(each => ({ key: each.key!, definition: each })));
  const earliest = new Map<string, Micros>();
  const note = (lane: LaneName, at: Micros) => earliest.set(idOf(lane), Math.min(earliest.get(idOf(lane)) ?? now, at));
  due.filter(({ key }) => key === null).forEach(each => note(each, each.firstDueAt));
  keyed.forEach((each, index) => note(each, startableSince(each, readings[index]!)));

  return lanes.map(lane => (isLimited(lane) ? { ...lane, firstDueAt: dateOf(earliest.get(idOf(lane)) ?? now) } : lane));
}

/**
 * A key that works through a backlog at its limit has room for an instant before each start. Its wait therefore counts
 * from its last activity, or the lag would jump between zero and the age of the backlog.
 *
 * @returns `Infinity` if no job of the key may start
 */
function startableSince(due: DueKey, { settings, limit, full, first, last, rateOpensAt }: KeyReading): Micros {
  if (settings.isPaused || full !== null) {
    return Infinity;
  }
  if (limit.concurrency === null && limit.rate === null) {
    return due.firstDueAt;
  }

  const since = Math.max(due.firstDueAt, last?.at ?? 0, rateOpensAt ?? 0, settings.updatedAt ?? 0);
  if (!limit.ordered) {
    return since;
  }
  return first?.state === 'queued' && idOf(first) === idOf(due) ? Math.max(since, first.nextRunAt) : Infinity;
}

function idOf({ queue, name, version }: LaneName): string {
  return JSON.stringify([queue, name, version]);
}
