import type { AuditEntry, JobFilter, JobSnapshot } from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import { filterOptions, isOfFinished, jobFilterOf } from '../options/job-filter.ts';
import { nameOf as databaseName } from '../screen/header.ts';
import { styled, type Span } from '../screen/span.ts';
import { timeOf } from '../screen/times.ts';
import type { Call, Command } from './command.ts';
import { nameOf, stateOf, withMaskedError } from './job-table.ts';
import { refuseWords } from './refuse-words.ts';

const { limit: _, since, ...filters } = filterOptions;
const everyMs = 1000;
/** Each poll looks back this far, to find rows that were committed later than their timestamp. */
const lookBackMs = 15_000;
const mostAtOnce = 200;

export const tail: Command = {
  name: 'tail',
  summary: 'Streams new jobs, finished jobs and operator actions from all processes.',
  options: { ...filters, since: { ...since!, summary: 'Starts at this time: 5m, 13:40. Default: now.' } },
  examples: ['tail', 'tail --state failed --name card.charge', 'tail --json | head'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call);
    const { given, terminal, screen, isJson } = call;
    const interrupted = terminal.untilInterrupted();
    const { createdFrom, finishedFrom, ...filter } = jobFilterOf(given, terminal.now());
    const begin = (createdFrom ?? finishedFrom)?.getTime() ?? terminal.now();
    const told = new Map<string, number>();
    if (!isJson) {
      screen.line(databaseName(call), ' · press Ctrl+C to stop');
    }

    while (!interrupted.aborted && !terminal.out.isClosed()) {
      const now = terminal.now();
      const from = new Date(Math.max(begin, told.size === 0 ? begin : now - lookBackMs));
      for (const happening of await happeningsSince(call, filter, from)) {
        if (!told.has(happening.key)) {
          told.set(happening.key, happening.at.getTime());
          tell(call, happening, now);
        }
      }
      forgetBefore(told, now - 4 * lookBackMs);
      await terminal.wait(everyMs, interrupted);
    }

    return exitCodes.fine;
  },
};

type Happening = { readonly key: string; readonly at: Date } & (
  | { readonly event: 'created' | 'ended'; readonly job: JobSnapshot }
  | { readonly event: 'done'; readonly entry: AuditEntry }
);

/** The events since `from`, in chronological order. If there are very many, only the latest. */
async function happeningsSince({ jobs }: Call, filter: JobFilter, from: Date): Promise<readonly Happening[]> {
  const { states, scope, ...others } = filter;
  const page = { limit: mostAtOnce } as const;
  const isOfJobs = states !== undefined || Object.keys(others).length > 0;
  const hasEnded = states === undefined || states.some(state => isOfFinished([state]));

  const created = isOfFinished(states) ? [] : (await jobs.admin.list({ ...filter, createdFrom: from }, page)).jobs;
  const ended = hasEnded
    ? (await jobs.admin.list({ ...withFinishedStates(filter), finishedFrom: from }, { ...page, order: 'ended' })).jobs
    : [];
  const audit = isOfJobs ? [] : (await jobs.admin.audit({ from, ...(scope !== undefined && { scope }) }, page)).entries;

  return [
    ...created.map(job => happeningOf('created', job, job.createdAt)),
    ...ended.map(job => happeningOf('ended', job, job.finishedAt!)),
    ...audit.map((entry): Happening => ({ event: 'done', key: entry.id, at: entry.at, entry })),
  ].sort((a, b) => a.at.getTime() - b.at.getTime());
}

function withFinishedStates({ states, ...others }: JobFilter): JobFilter {
  const finished = states?.filter(state => isOfFinished([state]));
  return finished === undefined ? others : { ...others, states: finished };
}

function happeningOf(event: 'created' | 'ended', job: JobSnapshot, at: Date): Happening {
  return { event, key: JSON.stringify([event, job.scope, job.id, at]), at, job: withMaskedError(job) };
}

function tell({ screen, isJson }: Call, happening: Happening, now: number): void {
  if (isJson) {
    const { key: _, ...others } = happening;
    screen.jsonLine(others);
    return;
  }

  screen.row(`${timeOf(happening.at, now)}  `, ...wordsFor(happening));
}

function wordsFor(happening: Happening): readonly Span[] {
  if (happening.event === 'done') {
    const { actor, action, target, answer } = happening.entry;
    return [styled('bold', action), `  ${target ?? 'bulk'}${answer === null ? '' : ` → ${answer}`}  by ${actor}`];
  }

  const { event, job } = happening;
  const scope = job.scope === '' ? '' : ` (${job.scope})`;
  const error = job.state === 'succeeded' || event === 'created' ? '' : `  ${job.lastErrorMessage ?? ''}`;
  return [event === 'created' ? 'new' : stateOf(job.state), `  ${nameOf(job)}  ${job.id}${scope}${error}`];
}

function forgetBefore(told: Map<string, number>, before: number): void {
  for (const [key, at] of told) {
    if (at < before && told.size > 1) {
      told.delete(key);
    }
  }
}
