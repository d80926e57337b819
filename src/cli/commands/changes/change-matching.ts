import { activeStates, type BulkAnswer, type JobFilter, type JobState } from '../../../index.ts';
import { exitCodes, wrongUse, type ExitCode } from '../../cli-error.ts';
import { notConfirmed } from '../../guard/confirm.ts';
import { jobFilterOf, limitOf } from '../../options/job-filter.ts';
import { countOf, numberOf } from '../../screen/counts.ts';
import { nameOf } from '../../screen/header.ts';
import type { Call } from '../command.ts';
import { describeFilter } from '../describe-filter.ts';
import { jobColumns, jobRow } from '../job-table.ts';
import type { Change } from './change.ts';
import { previewOf } from './preview.ts';
import { untilStopped, type Stopped } from './until-stopped.ts';

const examples = 3;

/** Prints the count and a sample of the matching jobs, then changes only those that matched at that time. */
export async function changeMatching(call: Call, change: Change, confirmed: () => Promise<void>): Promise<ExitCode> {
  const { screen, notes, isJson, given, terminal } = call;
  const now = terminal.now();
  const filter = asOf(now, filterOf(call, change, now));
  const limit = limitOf(given) ?? Infinity;
  const head = isJson ? notes : screen;

  // From here on, Ctrl+C stops the command between two batches.
  const interrupted = terminal.untilInterrupted();
  const { count: preview, isMore, others, examined } = await previewOf(call, change, filter, limit);
  if (interrupted.aborted) {
    throw notConfirmed('Nothing was changed.');
  }
  const what = countOf(preview, `${statesText(filter.states!)} job`, isMore);
  head.line(nameOf(call), `: ${what}${describeFilter(filter, now)}${preview === 0 ? '' : ` ${change.would}`}.`);
  if (change.others !== undefined && others > 0) {
    const which = examined === null ? '' : ` of the newest ${numberOf(examined)}`;
    head.line(`${countOf(others, preview === 0 || examined !== null ? 'job' : 'other job')}${which} ${change.others}.`);
  }
  if (preview > 0) {
    const { jobs } = await call.jobs.admin.list(filter, { limit: Math.min(examples, preview) });
    head.table(
      jobColumns,
      jobs.map(job => jobRow(job, now)),
    );
    if (preview > jobs.length) {
      head.line(`… and ${isMore ? 'many' : numberOf(preview - jobs.length)} more`);
    }
    await confirmed();
  }

  const { answer, isStopped } =
    preview === 0 ? nothing : await changeUpTo(call, change, filter, { limit, interrupted });
  if (isJson) {
    screen.json({ ...answer, ...(isStopped && { isStopped }) });
  } else if (preview > 0) {
    screen.line(
      `${countOf(answer.affected, 'job')} ${change.done}.${isStopped ? ' Stopped by Ctrl+C: the remaining jobs are unchanged.' : ''}`,
    );
  }

  return isStopped || (preview > 0 && answer.affected === 0) ? exitCodes.needsYou : exitCodes.fine;
}

const nothing: Stopped = { answer: { matched: 0, affected: 0 }, isStopped: false };

/**
 * @throws CliError for a state that the command doesn't apply to: it would change nothing, or jobs that weren't listed
 */
function filterOf({ given }: Call, { name, states, usualStates = states }: Change, now: number): JobFilter {
  const filter = jobFilterOf(given, now, usualStates);
  const impossible = filter.states!.find(state => !states.includes(state));
  if (impossible !== undefined) {
    throw wrongUse(`Invalid --state "${impossible}" for \`${name}\`. Use one of: ${states.join(', ')}.`);
  }

  return filter;
}

/** Limits a filter to the jobs that match at `now`. A job that fails while the command runs wasn't confirmed. */
function asOf(now: number, filter: JobFilter): JobFilter {
  const next = new Date(now + 1);
  const isFinished = filter.states!.every(state => !(activeStates as readonly JobState[]).includes(state));

  return { ...filter, createdBefore: next, ...(isFinished && { finishedBefore: next }) };
}

/** `failed or interrupted` */
function statesText(states: readonly JobState[]): string {
  return states.length === activeStates.length && activeStates.every(state => states.includes(state))
    ? 'unfinished'
    : states.join(' or ');
}

async function changeUpTo(
  { jobs, given, terminal }: Call,
  change: Change,
  filter: JobFilter,
  { limit, interrupted }: { readonly limit: number; readonly interrupted: AbortSignal },
): Promise<Stopped> {
  const tell = ({ affected }: BulkAnswer) => {
    if (terminal.err.columns !== null) {
      terminal.err.write(`\r${numberOf(affected)}`);
    }
  };

  const total = { matched: 0, affected: 0 };
  for (;;) {
    // The `limit` of a bulk call is at most 1,000, or `'all'`.
    const left = limit - total.affected;
    const { answer, isStopped } = await untilStopped(
      onProgress => {
        const options = { limit: left === Infinity ? ('all' as const) : Math.min(left, 1000), actor: terminal.actor };
        return change.many(jobs, filter, { ...options, onProgress }, given);
      },
      soFar => {
        tell({ ...soFar, affected: total.affected + soFar.affected });
        return interrupted.aborted;
      },
    );
    total.matched += answer.matched;
    total.affected += answer.affected;
    if (isStopped || left === Infinity || answer.affected === 0 || total.affected >= limit) {
      if (terminal.err.columns !== null) {
        terminal.err.write('\r\x1b[K');
      }
      return { answer: total, isStopped };
    }
  }
}
