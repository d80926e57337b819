import type { ShownAuditEntry, ShownJob } from '../../admin/operator/shown/shown-to.ts';
import { errorSummary } from '../../core/input/error-summary.ts';
import { asDate } from '../../core/input/instant.ts';
import type { JobFilter, PageOptions } from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions, areAllFinished, explainExactNames, jobFilterOf } from '../options/job-filter.ts';
import { databaseLabel, formatTime } from '../output/format.ts';
import { styled, type Span } from '../output/span.ts';
import { rejectExtraArgs, type Command, type Invocation } from './command.ts';
import { nameOf, stateOf } from './job-table.ts';

const { limit: _, before: __, 'batch-of': ___, since, ...filters } = filterOptions;
const pollIntervalMs = 1000;
/** Each poll looks back this far, to find rows that were committed later than their timestamp. */
const lookBackMs = 15_000;
const pageSize = 200;
/** Bounds the load on a busy database: a poll reads at most 2,000 events of each kind. */
const maxPages = 10;

export const tail: Command = {
  name: 'tail',
  summary: 'Streams new jobs, finished jobs and operator actions from all processes.',
  options: { ...filters, since: { ...since!, summary: 'Starts at this time: 5m, 13:40. Default: now.' } },
  examples: ['tail', 'tail --state failed --name card.charge', 'tail --json | head'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const { values, terminal, stdout, stderr, isJson } = invocation;
    const interrupted = terminal.untilInterrupted();
    const { createdFrom, finishedFrom, ...filter } = jobFilterOf(values, terminal.now());
    let from = asDate(createdFrom ?? finishedFrom ?? new Date(terminal.now())).getTime();
    const printed = new Map<string, number>();
    if (!isJson) {
      stdout.line(databaseLabel(invocation), ' · press Ctrl+C to stop');
    }
    explainExactNames(values, stderr);

    while (!interrupted.aborted && !terminal.out.isClosed()) {
      const now = terminal.now();
      const lists = await eventsSince(invocation, filter, new Date(from));
      if (lists.some(list => hasGap(list, printed))) {
        stderr.line(
          styled('yellow', '! '),
          'Too many events at once. Earlier events were skipped: add a filter, or use `list`.',
        );
      }

      for (const tailEvent of lists.flatMap(({ events }) => events).sort((a, b) => a.at.getTime() - b.at.getTime())) {
        if (!printed.has(tailEvent.key)) {
          printed.set(tailEvent.key, tailEvent.at.getTime());
          printEvent(invocation, tailEvent, now);
        }
      }
      from = Math.max(from, now - lookBackMs);
      forgetBefore(printed, from - lookBackMs);
      await terminal.wait(pollIntervalMs, interrupted);
    }

    return exitCodes.ok;
  },
};

type TailEvent = { readonly key: string; readonly at: Date } & (
  | { readonly event: 'created' | 'ended'; readonly job: ShownJob }
  | { readonly event: 'done'; readonly entry: ShownAuditEntry }
);

interface EventList {
  /** Oldest first. */
  readonly events: readonly TailEvent[];
  /** Whether `maxPages` was reached, so that earlier events weren't read. */
  readonly isTruncated: boolean;
}

/** Reads one list for each kind of event that the filter allows: created jobs, finished jobs and audit entries. */
async function eventsSince({ shown }: Invocation, filter: JobFilter, from: Date): Promise<readonly EventList[]> {
  const { states, scope, ...others } = filter;
  const hasJobFilter = states !== undefined || Object.keys(others).length > 0;
  const hasEnded = states === undefined || states.some(state => areAllFinished([state]));

  const lists: EventList[] = [];
  if (!areAllFinished(states)) {
    const created = { ...filter, createdFrom: from };
    lists.push(
      await readPages(
        page => shown.list(null, created, page),
        page => page.jobs.map(job => jobEvent('created', job, job.createdAt)),
      ),
    );
  }
  if (hasEnded) {
    const ended = { ...withFinishedStates(filter), finishedFrom: from };
    lists.push(
      await readPages(
        page => shown.list(null, ended, { ...page, order: 'ended' }),
        page => page.jobs.map(job => jobEvent('ended', job, job.finishedAt!)),
      ),
    );
  }
  if (!hasJobFilter) {
    lists.push(
      await readPages(
        page => shown.audit({ from, ...(scope !== undefined && { scope }) }, page),
        page => page.entries.map(entry => ({ event: 'done', key: entry.id, at: entry.at, entry })),
      ),
    );
  }

  return lists;
}

/** Follows the cursor of a list that is sorted newest first. */
async function readPages<Page extends { readonly next: string | null }>(
  read: (options: Pick<PageOptions, 'cursor' | 'limit'>) => Promise<Page>,
  eventsOf: (page: Page) => readonly TailEvent[],
): Promise<EventList> {
  const events: TailEvent[] = [];
  let cursor: string | null | undefined;

  for (let pages = 0; cursor !== null && pages < maxPages; pages++) {
    const page = await read({ limit: pageSize, ...(cursor !== undefined && { cursor }) });
    events.push(...eventsOf(page));
    cursor = page.next;
  }

  return { events: events.reverse(), isTruncated: cursor !== null };
}

/** A truncated list leaves no gap if it reaches back to an event that an earlier poll printed. */
function hasGap({ events: [oldest], isTruncated }: EventList, printed: ReadonlyMap<string, number>): boolean {
  return isTruncated && (oldest === undefined || !printed.has(oldest.key));
}

function withFinishedStates({ states, ...others }: JobFilter): JobFilter {
  const finished = states?.filter(state => areAllFinished([state]));
  return finished === undefined ? others : { ...others, states: finished };
}

function jobEvent(event: 'created' | 'ended', job: ShownJob, at: Date): TailEvent {
  return { event, key: JSON.stringify([event, job.scope, job.id, at]), at, job };
}

function printEvent({ stdout, isJson }: Invocation, tailEvent: TailEvent, now: number): void {
  if (isJson) {
    const { key: _, ...others } = tailEvent;
    stdout.jsonLine(others);
    return;
  }

  stdout.row(`${formatTime(tailEvent.at, now)}  `, ...formatEvent(tailEvent));
}

function formatEvent(tailEvent: TailEvent): readonly Span[] {
  if (tailEvent.event === 'done') {
    const { actor, action, target, answer } = tailEvent.entry;
    return [styled('bold', action), `  ${target ?? 'bulk'}${answer === null ? '' : ` → ${answer}`}  by ${actor}`];
  }

  const { event, job } = tailEvent;
  const scope = job.scope === '' ? '' : ` (${job.scope})`;
  const error = job.state === 'succeeded' || event === 'created' ? '' : `  ${errorSummary(job.lastError ?? '')}`;
  return [event === 'created' ? 'new' : stateOf(job.state), `  ${nameOf(job)}  ${job.id}${scope}${error}`];
}

function forgetBefore(printed: Map<string, number>, before: number): void {
  for (const [key, at] of printed) {
    if (at < before) {
      printed.delete(key);
    }
  }
}
