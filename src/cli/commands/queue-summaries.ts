import type { ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import type { Lane, QueueLag, QueueSettings } from '../../index.ts';
import { formatDuration, formatNumber } from '../output/format.ts';
import type { Cell, Column } from '../output/printer.ts';
import { styled, type Span } from '../output/span.ts';

/** A queue's job counts, lag and settings: one row of the queue table. */
export interface QueueSummary {
  readonly queue: string;
  readonly due: number;
  readonly hasMoreDue: boolean;
  /** How long the oldest due job has waited, except for its key's limits. */
  readonly lagMs: number;
  readonly running: number;
  readonly scheduled: number;
  readonly hasMoreScheduled: boolean;
  /** Null if the queue has the default settings. */
  readonly settings: QueueSettings | null;
}

/** The queues that have jobs or are paused or limited, highest lag first, and then the other ones of `idle`. */
export async function queueSummaries(shown: ShownJobs, idle: readonly string[] = []): Promise<QueueSummary[]> {
  const lanes = await shown.lanes();
  const lag = await shown.lag();
  const settings = await shown.queues();
  const details = await shown.running();
  const changed = settings.filter(({ isPaused, maxRunning }) => isPaused || maxRunning !== null);
  const names = [...lag, ...lanes, ...details].map(({ queue }) => queue);

  return [...new Set([...names, ...changed.map(({ name }) => name), ...idle])].map(queue => ({
    queue,
    ...dueIn(lag, queue),
    ...scheduledIn(lanes, queue),
    running: sum(details.filter(each => each.queue === queue).map(({ count }) => count)),
    settings: settings.find(({ name }) => name === queue) ?? null,
  }));
}

/** The queues that active executors name. */
export async function servedQueues(shown: ShownJobs): Promise<string[]> {
  return (await shown.executors()).flatMap(({ queues }) => queues ?? []).sort();
}

function dueIn(lag: readonly QueueLag[], queue: string): Pick<QueueSummary, 'due' | 'hasMoreDue' | 'lagMs'> {
  const own = lag.find(each => each.queue === queue);
  return { due: own?.due ?? 0, hasMoreDue: own?.isMore ?? false, lagMs: own?.lagMs ?? 0 };
}

function scheduledIn(lanes: readonly Lane[], queue: string): Pick<QueueSummary, 'scheduled' | 'hasMoreScheduled'> {
  const own = lanes.filter(lane => lane.queue === queue);
  return {
    scheduled: sum(own.map(({ scheduled }) => scheduled)),
    hasMoreScheduled: own.some(({ hasMoreScheduled }) => hasMoreScheduled),
  };
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

export const queueColumns: readonly Column[] = [
  { title: 'QUEUE' },
  { title: 'DUE', align: 'right' },
  { title: 'LAG', align: 'right' },
  { title: 'RUNNING', align: 'right' },
  { title: 'SCHEDULED', align: 'right' },
  { title: '' },
];

export function queueRow(load: QueueSummary, now: number): readonly Cell[] {
  const { queue, due, hasMoreDue, lagMs, running, scheduled, hasMoreScheduled, settings } = load;
  const limit = settings?.maxRunning ?? null;

  return [
    queue,
    countCell(due, hasMoreDue),
    due > 0 ? formatDuration(lagMs) : '',
    limit === null ? countCell(running) : `${formatNumber(running)} of ${formatNumber(limit)}`,
    countCell(scheduled, hasMoreScheduled),
    statusOf(load, now),
  ];
}

function statusOf({ settings, running }: QueueSummary, now: number): Span {
  if (settings?.isPaused) {
    const by = settings.changedBy === null ? '' : ` by ${settings.changedBy}`;
    return styled('yellow', `paused, changed${by} ${formatDuration(now - settings.updatedAt.getTime())} ago`);
  }

  return settings?.maxRunning && running >= settings.maxRunning ? 'at concurrency limit' : '';
}

function countCell(count: number, isMore = false): string {
  return count === 0 && !isMore ? '–' : `${formatNumber(count)}${isMore ? '+' : ''}`;
}
