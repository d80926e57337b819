import type { AuditEntry, JobFilter, JobSnapshot } from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions, areAllFinished, jobFilterOf } from '../options/job-filter.ts';
import { databaseLabel } from '../output/database-label.ts';
import { styled, type Span } from '../output/span.ts';
import { formatTime } from '../output/format-time.ts';
import type { Invocation, Command } from './command.ts';
import { nameOf, stateOf, withMaskedError } from './job-table.ts';
import { rejectExtraArgs } from './positional-args.ts';

const { limit: _, since, ...filters } = filterOptions;
const pollIntervalMs = 1000;
/** Each poll looks back this far, to find rows that were committed later than their timestamp. */
const lookBackMs = 15_000;
const pageSize = 200;

export const tail: Command = {
  name: 'tail',
  summary: 'Streams new jobs, finished jobs and operator actions from all processes.',
  options: { ...filters, since: { ...since!, summary: 'Starts at this time: 5m, 13:40. Default: now.' } },
  examples: ['tail', 'tail --state failed --name card.charge', 'tail --json | head'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const { values, terminal, stdout, isJson } = invocation;
    const interrupted = terminal.untilInterrupted();
    const { createdFrom, finishedFrom, ...filter } = jobFilterOf(values, terminal.now());
    const begin = (createdFrom ?? finishedFrom)?.getTime() ?? terminal.now();
    const printed = new Map<string, number>();
    if (!isJson) {
      stdout.line(databaseLabel(invocation), ' · press Ctrl+C to stop');
    }

    while (!interrupted.aborted && !terminal.out.isClosed()) {
      const now = terminal.now();
      const from = new Date(Math.max(begin, printed.size === 0 ? begin : now - lookBackMs));
      for (const tailEvent of await eventsSince(invocation, filter, from)) {
        if (!printed.has(tailEvent.key)) {
          printed.set(tailEvent.key, tailEvent.at.getTime());
          printEvent(invocation, tailEvent, now);
        }
      }
      forgetBefore(printed, now - 4 * lookBackMs);
      await terminal.wait(pollIntervalMs, interrupted);
    }

    return exitCodes.ok;
  },
};

type TailEvent = { readonly key: string; readonly at: Date } & (
  | { readonly event: 'created' | 'ended'; readonly job: JobSnapshot }
  | { readonly event: 'done'; readonly entry: AuditEntry }
);

/** The events since `from`, in chronological order. If there are very many, only the latest. */
async function eventsSince({ jobs }: Invocation, filter: JobFilter, from: Date): Promise<readonly TailEvent[]> {
  const { states, scope, ...others } = filter;
  const page = { limit: pageSize } as const;
  const hasJobFilter = states !== undefined || Object.keys(others).length > 0;
  const hasEnded = states === undefined || states.some(state => areAllFinished([state]));

  const created = areAllFinished(states) ? [] : (await jobs.admin.list({ ...filter, createdFrom: from }, page)).jobs;
  const ended = hasEnded
    ? (await jobs.admin.list({ ...withFinishedStates(filter), finishedFrom: from }, { ...page, order: 'ended' })).jobs
    : [];
  const audit = hasJobFilter
    ? []
    : (await jobs.admin.audit({ from, ...(scope !== undefined && { scope }) }, page)).entries;

  return [
    ...created.map(job => jobEvent('created', job, job.createdAt)),
    ...ended.map(job => jobEvent('ended', job, job.finishedAt!)),
    ...audit.map((entry): TailEvent => ({ event: 'done', key: entry.id, at: entry.at, entry })),
  ].sort((a, b) => a.at.getTime() - b.at.getTime());
}

function withFinishedStates({ states, ...others }: JobFilter): JobFilter {
  const finished = states?.filter(state => areAllFinished([state]));
  return finished === undefined ? others : { ...others, states: finished };
}

function jobEvent(event: 'created' | 'ended', job: JobSnapshot, at: Date): TailEvent {
  return { event, key: JSON.stringify([event, job.scope, job.id, at]), at, job: withMaskedError(job) };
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
  const error = job.state === 'succeeded' || event === 'created' ? '' : `  ${job.lastErrorMessage ?? ''}`;
  return [event === 'created' ? 'new' : stateOf(job.state), `  ${nameOf(job)}  ${job.id}${scope}${error}`];
}

function forgetBefore(printed: Map<string, number>, before: number): void {
  for (const [key, at] of printed) {
    if (at < before && printed.size > 1) {
      printed.delete(key);
    }
  }
}
