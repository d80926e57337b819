import { activeStates, type BulkAnswer, type JobFilter, type JobState } from '../../../index.ts';
import { exitCodes, usageError, type ExitCode } from '../../cli-error.ts';
import { notConfirmed } from '../confirm.ts';
import { explainExactNames, jobFilterOf, limitOf } from '../../options/job-filter.ts';
import { formatCount, formatNumber } from '../../output/format-count.ts';
import { databaseLabel } from '../../output/database-label.ts';
import { formatTime } from '../../output/format-time.ts';
import type { Invocation } from '../command.ts';
import { listSelected, withGroup, type Selection } from '../failure-group.ts';
import { jobColumns, jobRow } from '../job-table.ts';
import { withBatch } from '../locate-job.ts';
import type { Change } from './change.ts';
import { previewOf } from './preview.ts';
import { runUntilStopped, type BulkRun } from './run-until-stopped.ts';

const sampleSize = 3;

/** Prints the count and a sample of the matching jobs, then changes only those that matched at that time. */
export async function changeMatching(
  invocation: Invocation,
  change: Change,
  askConfirmation: () => Promise<void>,
): Promise<ExitCode> {
  const { stdout, stderr, isJson, values, terminal } = invocation;
  const now = terminal.now();
  const typed = await withBatch(invocation, filterOf(invocation, change, now));
  const limit = limitOf(values) ?? Infinity;
  const filter = await withGroup(invocation, asOf(now, typed));
  const previewOutput = isJson ? stderr : stdout;

  // From here on, Ctrl+C stops the command between two batches.
  const interrupted = terminal.untilInterrupted();
  const { count: preview, isMore, skipped, examined } = await previewOf(invocation, change, filter, limit);
  if (interrupted.aborted) {
    throw notConfirmed('Nothing was changed.');
  }
  const subject = formatCount(preview, `${statesText(filter.states!)} job`, isMore);
  const hasSkipped = change.skippedText !== undefined && skipped > 0;
  previewOutput.line(
    databaseLabel(invocation),
    `: ${subject}${describeFilter(typed, values.text('group'), now)}${preview === 0 && !hasSkipped ? '' : ` ${change.previewText}`}.`,
  );
  if (hasSkipped) {
    const among = examined === null ? '' : ` of the newest ${formatNumber(examined)}`;
    previewOutput.line(
      `${formatCount(skipped, preview === 0 || examined !== null ? 'job' : 'other job')}${among} ${change.skippedText}.`,
    );
  }
  if (preview > 0) {
    const { jobs } = await listSelected(invocation.jobs, filter, { limit: Math.min(sampleSize, preview) });
    previewOutput.table(
      jobColumns,
      jobs.map(job => jobRow(job, now)),
    );
    if (preview > jobs.length) {
      previewOutput.line(`… and ${isMore ? 'many' : formatNumber(preview - jobs.length)} more`);
    }
    await askConfirmation();
  } else if (skipped === 0) {
    explainExactNames(values, stderr);
  }

  const { result, isStopped } =
    preview === 0
      ? { result: { matched: skipped, affected: 0 }, isStopped: false }
      : await changeUpTo(invocation, change, filter, { limit, interrupted });
  if (isJson) {
    stdout.json({ ...result, ...(isStopped && { isStopped }) });
  } else if (preview > 0) {
    stdout.line(
      `${formatCount(result.affected, 'job')} ${change.doneText}.${isStopped ? ' Stopped by Ctrl+C: the remaining jobs are unchanged.' : ''}`,
    );
  }

  return isStopped || ((preview > 0 || hasSkipped) && result.affected === 0) ? exitCodes.problemFound : exitCodes.ok;
}

/**
 * @throws CliError for a state that the command doesn't apply to: it would change nothing, or jobs that weren't listed
 */
function filterOf({ values }: Invocation, { name, states, defaultStates = states }: Change, now: number): JobFilter {
  const filter = jobFilterOf(values, now, defaultStates);
  const impossible = filter.states!.find(state => !states.includes(state));
  if (impossible !== undefined) {
    throw usageError(`Invalid --state "${impossible}" for \`${name}\`. Use one of: ${states.join(', ')}.`);
  }

  return filter;
}

/**
 * Limits a filter to the jobs that match at `now`. A job that fails later wasn't in the preview that the user
 * confirmed.
 */
function asOf(now: number, filter: JobFilter): JobFilter {
  const capped = (before?: Date) => new Date(Math.min(before?.getTime() ?? Infinity, now + 1));
  const isFinished = filter.states!.every(state => !(activeStates as readonly JobState[]).includes(state));

  return {
    ...filter,
    createdBefore: capped(filter.createdBefore),
    ...(isFinished && { finishedBefore: capped(filter.finishedBefore) }),
  };
}

/** Formats the states for the preview line: `failed or interrupted`, or `unfinished` for all active states. */
function statesText(states: readonly JobState[]): string {
  return states.length === activeStates.length && activeStates.every(state => states.includes(state))
    ? 'unfinished'
    : states.join(' or ');
}

async function changeUpTo(
  { jobs, values, terminal }: Invocation,
  change: Change,
  filter: Selection,
  { limit, interrupted }: { readonly limit: number; readonly interrupted: AbortSignal },
): Promise<BulkRun> {
  const printProgress = ({ affected }: BulkAnswer) => {
    if (terminal.err.columns !== null) {
      terminal.err.write(`\r${formatNumber(affected)}`);
    }
  };

  const total = { matched: 0, affected: 0 };
  for (;;) {
    // The `limit` of a bulk call is at most 1,000, or `'all'`.
    const left = limit - total.affected;
    const { result, isStopped } = await runUntilStopped(
      onProgress => {
        const options = { limit: left === Infinity ? ('all' as const) : Math.min(left, 1000), actor: terminal.actor };
        return change.changeMany(jobs, filter, { ...options, onProgress }, values);
      },
      progress => {
        printProgress({ ...progress, affected: total.affected + progress.affected });
        return interrupted.aborted;
      },
    );
    total.matched += result.matched;
    total.affected += result.affected;
    if (isStopped || left === Infinity || result.affected === 0 || total.affected >= limit) {
      if (terminal.err.columns !== null) {
        terminal.err.write('\r\x1b[K');
      }
      return { result: total, isStopped };
    }
  }
}

/** Describes every condition, so that a typo is noticed: `named card.charge in queue billing, finished since 13:40`. */
function describeFilter(filter: JobFilter, group: string | undefined, now: number): string {
  const { names, queues, scope, reasons, text, metadata = {}, createdFrom, finishedFrom } = filter;
  const { createdBefore, finishedBefore, batchOf } = filter;
  const labels = Object.entries(metadata).map(([key, value]) => `${key}=${value}`);

  return [
    names && ` named ${names.join(', ')}`,
    batchOf !== undefined && ` in the batches of ${batchOf}`,
    queues && ` in queue ${queues.join(', ')}`,
    scope !== undefined && (scope === '' ? ' without a scope' : ` in scope ${scope}`),
    reasons && ` with reason ${reasons.join(', ')}`,
    labels.length > 0 && ` with metadata ${labels.join(', ')}`,
    text !== undefined && ` containing "${text}"`,
    group !== undefined && ` in failure group ${group}`,
    createdFrom && `, created since ${formatTime(createdFrom, now)}`,
    finishedFrom && `, finished since ${formatTime(finishedFrom, now)}`,
    createdBefore && `, created before ${formatTime(createdBefore, now)}`,
    finishedBefore && `, finished before ${formatTime(finishedBefore, now)}`,
  ]
    .filter(part => typeof part === 'string')
    .join('');
}
