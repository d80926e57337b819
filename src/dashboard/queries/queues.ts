import type { ExecutorSnapshot, JobCount, Lane, QueueSettings, Statistics } from '../../index.ts';
import type { ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import { cachedQuery } from './shared-query.ts';

/** A row of the queue table: job counts, and what may delay the jobs (a pause, a limit or a missing handler). */
export interface QueueRow {
  readonly name: string;
  readonly due: number;
  readonly hasMoreDue: boolean;
  /** When the oldest due job became due; null if none is due. */
  readonly dueSince: Date | null;
  readonly running: number;
  readonly scheduled: number;
  readonly hasMoreScheduled: boolean;
  /** The names of the queued jobs that no executor (worker) handles. */
  readonly unserved: readonly string[];
  /** Null if the queue was never paused or given a concurrency limit. */
  readonly settings: QueueSettings | null;
}

/** The running jobs and settings of all queues, and the active executors. */
interface QueueLoads {
  readonly running: readonly JobCount[];
  readonly settings: readonly QueueSettings[];
  readonly executors: readonly ExecutorSnapshot[];
}

/**
 * The counts of queued jobs per lane (queue + name + version + priority). Counting thousands of jobs dominates a page's
 * load time, so the result is cached for two seconds if it totals 1,000 jobs or more. A smaller one isn't, so a single
 * new job shows immediately.
 */
export const lanesIn = cachedQuery(
  shown => shown.lanes(),
  lanes => (lanes.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0) >= 1000 ? 2000 : 0),
);

export async function queueLoads(shown: ShownJobs): Promise<QueueLoads> {
  return { running: await shown.running(), settings: await shown.queues(), executors: await shown.executors() };
}

/**
 * One row for each queue that has queued or running jobs, or was ever paused or limited, sorted by name.
 *
 * @param idle additional queues to list, even if they have no jobs
 */
export function queueRows(
  lanes: readonly Lane[],
  { running, settings, executors }: QueueLoads,
  idle: readonly string[] = [],
): QueueRow[] {
  const names = [...lanes, ...running].map(({ queue }) => queue);
  const all = [...new Set([...names, ...settings.map(({ name }) => name), ...idle])].sort();
  const [lanesOf, runningOf] = [byQueue(lanes), byQueue(running)];
  const settingsOf = new Map(settings.map(each => [each.name, each]));

  return all.map(name => ({
    name,
    ...summed(lanesOf(name)),
    running: runningOf(name).reduce((sum, { count }) => sum + count, 0),
    unserved: [...new Set(unservedLanes(lanesOf(name), executors).map(lane => lane.name))],
    settings: settingsOf.get(name) ?? null,
  }));
}

function byQueue<T extends { readonly queue: string }>(items: readonly T[]): (queue: string) => readonly T[] {
  const groups = new Map<string, T[]>(items.map(({ queue }) => [queue, []]));
  items.forEach(item => groups.get(item.queue)!.push(item));

  return queue => groups.get(queue) ?? [];
}

export function isAtConcurrencyLimit({ running, settings, due }: QueueRow): boolean {
  return due > 0 && settings !== null && settings.maxRunning !== null && running >= settings.maxRunning;
}

function summed(lanes: readonly Lane[]): Omit<QueueRow, 'name' | 'running' | 'unserved' | 'settings'> {
  const first = Math.min(...lanes.filter(({ due }) => due > 0).map(({ firstDueAt }) => firstDueAt.getTime()));

  return {
    due: lanes.reduce((sum, { due }) => sum + due, 0),
    hasMoreDue: lanes.some(({ hasMoreDue }) => hasMoreDue),
    dueSince: Number.isFinite(first) ? new Date(first) : null,
    scheduled: lanes.reduce((sum, { scheduled }) => sum + scheduled, 0),
    hasMoreScheduled: lanes.some(({ hasMoreScheduled }) => hasMoreScheduled),
  };
}

/**
 * The lanes (queue + name + version + priority) that no executor handles. Like `admin.unknown()`, but without a query.
 */
function unservedLanes(lanes: readonly Lane[], executors: readonly ExecutorSnapshot[]): Lane[] {
  return lanes.filter(({ queue, name, version }) => {
    return !executors.some(
      ({ queues, definitions }) =>
        (queues?.includes(queue) ?? true) &&
        (definitions?.some(known => known.name === name && known.version === version) ?? true),
    );
  });
}

/**
 * The attempt counts and durations of the last three hours, cached for 30 seconds: executors (workers) write theirs
 * once a minute, and with many executors this is the slowest query on a page. Null if there are none.
 */
export const statisticsIn = cachedQuery(read, statistics => (statistics === null ? 0 : 30_000));

async function read(shown: ShownJobs): Promise<Statistics | null> {
  const statistics = await shown.statistics();
  return statistics.total.started === 0 ? null : statistics;
}
