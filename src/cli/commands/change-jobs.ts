import { hasSubjectForm } from '../../admin/operator/queries/subject-form.ts';
import type { ShownJob, ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import { epochMsOf, type Instant } from '../../core/input/instant.ts';
import { activeStates, type BulkAnswer, type BulkOptions, type JobFilter, type JobState } from '../../index.ts';
import { CliError, exitCodes, usageError, type ExitCode } from '../cli-error.ts';
import { explainExactNames, filterOptions, jobFilterOf, limitOf } from '../options/job-filter.ts';
import type { Options, OptionValues } from '../options/option.ts';
import { parseTime } from '../options/parse-time.ts';
import { databaseLabel, formatCount, formatNumber, formatTime } from '../output/format.ts';
import { styled } from '../output/span.ts';
import type { ScopedActions } from './actions.ts';
import { clearProgress, printProgress, runUntilStopped, type BulkRun } from './bulk-progress.ts';
import type { Command, Invocation } from './command.ts';
import { confirm, notConfirmed, type Impact } from './confirm.ts';
import { groupOption, withGroup, type Selection } from './failure-group.ts';
import { jobColumns, jobRow } from './job-table.ts';
import { locateJob, withBatch } from './locate-job.ts';

/** An operator action on jobs, which are selected by id or by a filter. */
export interface Change {
  readonly name: string;
  readonly summary: string;
  readonly options: Options;
  readonly examples: readonly string[];
  /** Whether the action deletes the jobs. @default false */
  readonly deletes?: boolean;
  /** Whether the action requeues the jobs, so that those of a limit key must be changed oldest first. @default false */
  readonly requeues?: boolean;
  /** The states of the jobs that it can change. */
  readonly states: readonly JobState[];
  /** The subset of `states` that is used without `--state`. @default all */
  readonly defaultStates?: readonly JobState[];
  /** Replaces `defaultStates` with `--subject`. */
  readonly subjectStates?: readonly JobState[];
  /** Validates the command's own options, and returns the change that they select. @default this one */
  readonly variantFor?: (invocation: Invocation) => Change;
  /** Follows the job count in the line that is printed before confirmation, such as `would be retried`. */
  readonly previewText: string;
  /** Changes one job, and returns a key of `resultTexts`. */
  readonly changeOne: (jobs: ScopedActions, id: string, context: ChangeContext) => Promise<string>;
  /** The message that follows the job's id, by result. Messages that start with `✓` mean success. */
  readonly resultTexts: Readonly<Record<string, string>>;
  /** The JSON that a successful change by id has stored, to print with its result. */
  readonly valueText?: (job: ShownJob) => Promise<string>;
  /** Changes all matching jobs. */
  readonly changeMany: (invocation: Invocation, filter: Selection, options: BulkOptions) => Promise<BulkAnswer>;
  /** Follows the number of changed jobs in the last line of output, such as `queued`. */
  readonly doneText: string;
  /** Follows the number of matching jobs that can't be changed, in the preview. @default nothing is printed */
  readonly skippedText?: string;
}

interface ChangeContext {
  readonly actor: string;
  readonly values: OptionValues;
}

function impactOf({ deletes = false }: Pick<Change, 'deletes'>, isMany: boolean): Impact {
  return deletes ? 'delete' : isMany ? 'many' : 'one';
}

/** Applies a change to each job that is given by id, and prints each result. */
export async function changeByIds(
  invocation: Invocation,
  change: Pick<Change, 'changeOne' | 'resultTexts' | 'valueText' | 'requeues'>,
  askConfirmation: () => Promise<void>,
): Promise<ExitCode> {
  const { args, jobs, shown, values, terminal, stdout, stderr, isJson } = invocation;
  const ids = [...new Set(args)];
  const found = new Map<string, ShownJob | null>();
  for (const id of ids) {
    const job = await locateJob(shown, id, values.text('scope'));
    found.set(job?.id ?? id, job);
  }

  const previewOutput = isJson ? stderr : stdout;
  previewOutput.line(databaseLabel(invocation));
  if (ids.length > 1) {
    previewOutput.table(
      jobColumns,
      [...found.values()].flatMap(job => (job === null ? [] : [jobRow(job, terminal.now())])),
    );
  }
  if ([...found.values()].some(job => job !== null)) {
    await askConfirmation();
  }

  const results = [];
  for (const [id, job] of change.requeues ? await inKeyOrder(shown, found) : found) {
    const context = { actor: terminal.actor, values };
    const { result, requeued } = await countingRequeued(jobs, async () =>
      job === null ? 'not_found' : change.changeOne(jobs.scope(job.scope), id, context),
    );
    const dependents = requeued - Number(change.requeues === true && isSuccess(change, result));
    const valueText = job !== null && isSuccess(change, result) ? await change.valueText?.(job) : undefined;
    results.push({ id, scope: job?.scope ?? null, answer: result, valueText });
    if (!isJson) {
      stdout.line(...resultLine(id, change.resultTexts[result] ?? result));
      if (valueText !== undefined) {
        stdout.line('  Value: ', valueText);
      }
      if (dependents > 0) {
        stdout.line(styled('green', '✓ '), `${formatCount(dependents, 'dependent job')} requeued`);
      }
    }
  }
  if (isJson) {
    const given = [...found.keys()];
    stdout.json({ jobs: results.toSorted((a, b) => given.indexOf(a.id) - given.indexOf(b.id)) });
  }

  return results.every(({ answer: result }) => isSuccess(change, result)) ? exitCodes.ok : exitCodes.problemFound;
}

/** Sorts the jobs oldest first if they may share a limit key. `list` prints ids in the opposite order. */
async function inKeyOrder(shown: ShownJobs, found: ReadonlyMap<string, ShownJob | null>) {
  const known = [...found.values()].filter(job => job !== null);
  // Masks can make equal keys differ, so the keys aren't compared.
  if (known.filter(({ limitKey }) => limitKey !== undefined).length < 2) {
    return found;
  }

  // `createdAt` has only milliseconds, so the exact order comes from the list.
  const ranks = new Map<string, number>();
  const keyOf = ({ scope, id }: Pick<ShownJob, 'scope' | 'id'>) => JSON.stringify([scope, id]);
  const unranked = known.toSorted((a, b) => +b.createdAt - +a.createdAt);
  while (unranked.length > 0) {
    const some = unranked.splice(0, 1000);
    const isOneScope = some.every(({ scope }) => scope === some[0]!.scope);
    const filter = { ids: some.map(({ id }) => id), ...(isOneScope && { scope: some[0]!.scope }) };
    let cursor: string | undefined;
    do {
      const page = await shown.list(null, filter, { cursor });
      page.jobs.forEach(job => ranks.set(keyOf(job), ranks.size));
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }
  const rankOf = (job: ShownJob | null) => (job && ranks.get(keyOf(job))) ?? -1;

  return [...found].sort(([, a], [, b]) => rankOf(b) - rankOf(a));
}

/** Counts the requeued jobs by their events, because a change's result leaves out the dependent ones. */
async function countingRequeued<Result>({ events }: Invocation['jobs'], change: () => Promise<Result>) {
  let requeued = 0;
  const unsubscribe = events.subscribe(event => {
    if (event.event === 'job_retried' || event.event === 'job_resurrected') requeued++;
  });
  const result = await change().finally(unsubscribe);

  return { result, requeued };
}

function isSuccess({ resultTexts }: Pick<Change, 'resultTexts'>, result: string): boolean {
  return resultTexts[result]?.startsWith('✓') ?? false;
}

function resultLine(id: string, text: string) {
  return text.startsWith('✓ ')
    ? [styled('green', '✓ '), `${id} ${text.slice(2)}`]
    : [styled('red', '✗ '), `${id} ${text}`];
}

const sampleSize = 3;

/** Prints the count and a sample of the matching jobs, then changes only those that matched at that time. */
async function changeMatching(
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
  const {
    count: preview,
    isMore,
    skipped,
    examined,
    further,
    isExact,
  } = await previewOf(invocation, change, filter, limit);
  if (interrupted.aborted) {
    throw notConfirmed('Nothing was changed.');
  }
  const subject = formatCount(preview, `${statesText(filter.states!)} job`, isMore);
  const hasSkipped = change.skippedText !== undefined && skipped > 0;
  previewOutput.line(
    databaseLabel(invocation),
    `: ${subject}${describeFilter(typed, values.text('group'), now)}${preview === 0 && !hasSkipped ? '' : ` ${change.previewText}`}.`,
  );
  if (further > 0) {
    const count = formatCount(further, 'dependent job');
    previewOutput.line(`${isExact ? `Up to ${count}` : 'Their dependent jobs'} would be requeued too.`);
  }
  if (hasSkipped) {
    const among = examined === null ? '' : ` of the ${change.requeues ? 'oldest' : 'newest'} ${formatNumber(examined)}`;
    previewOutput.line(
      `${formatCount(skipped, preview === 0 || examined !== null ? 'job' : 'other job')}${among} ${change.skippedText}.`,
    );
  }
  if (preview > 0) {
    const { jobs } = await invocation.shown.list(null, filter, {
      limit: Math.min(sampleSize, preview),
      ...(change.requeues && { order: 'oldest' }),
    });
    previewOutput.table(
      jobColumns.toSpliced(1, 0, { title: 'SUBJECT' }),
      jobs.map(job => jobRow(job, now).toSpliced(1, 0, job.subject ?? '')),
    );
    if (preview > jobs.length) {
      previewOutput.line(`… and ${isMore ? 'many' : formatNumber(preview - jobs.length)} more`);
    }
    if (filter.text !== undefined && hasSubjectForm(filter.text)) {
      previewOutput.line(
        `--text also matches longer values, such as ${filter.text}0. For one subject, use --subject ${filter.text}.`,
      );
    }
    await askConfirmation();
  } else if (skipped === 0) {
    explainExactNames(values, stderr);
  }

  const { result: run, requeued } = await countingRequeued(invocation.jobs, async () =>
    preview === 0
      ? { result: { matched: skipped, affected: 0 }, isStopped: false }
      : changeUpTo(invocation, change, filter, { limit, interrupted }),
  );
  const { result, isStopped } = run;
  const dependents = requeued - (change.requeues ? result.affected : 0);
  if (isJson) {
    stdout.json({ ...result, ...(dependents > 0 && { dependents }), ...(isStopped && { isStopped }) });
  } else if (preview > 0) {
    const others = dependents > 0 ? `, and ${formatCount(dependents, 'dependent job')} requeued` : '';
    stdout.line(
      `${formatCount(result.affected, 'job')} ${change.doneText}${others}.${isStopped ? ' Stopped by Ctrl+C: the remaining jobs are unchanged.' : ''}`,
    );
  }

  return isStopped || ((preview > 0 || hasSkipped) && result.affected === 0) ? exitCodes.problemFound : exitCodes.ok;
}

/**
 * @throws CliError for a state that the command doesn't apply to: it would change nothing, or jobs that weren't listed
 */
function filterOf({ values }: Invocation, change: Change, now: number): JobFilter {
  const { name, states, defaultStates = states, subjectStates = defaultStates } = change;
  const filter = jobFilterOf(values, now, values.has('subject') ? subjectStates : defaultStates);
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
  const capped = (before?: Instant) => new Date(Math.min(before ? epochMsOf(before) : Infinity, now + 1));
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
  invocation: Invocation,
  change: Change,
  filter: Selection,
  { limit, interrupted }: { readonly limit: number; readonly interrupted: AbortSignal },
): Promise<BulkRun<BulkAnswer>> {
  const { terminal } = invocation;
  const total = { matched: 0, affected: 0 };
  for (;;) {
    // The `limit` of a bulk call is at most 1,000, or `'all'`.
    const left = limit - total.affected;
    const { result, isStopped } = await runUntilStopped<BulkAnswer>(
      onProgress => {
        const options = { limit: left === Infinity ? ('all' as const) : Math.min(left, 1000), actor: terminal.actor };
        return change.changeMany(invocation, filter, { ...options, onProgress });
      },
      progress => {
        printProgress(terminal, total.affected + progress.affected);
        return interrupted.aborted;
      },
    );
    total.matched += result.matched;
    total.affected += result.affected;
    if (isStopped || left === Infinity || result.affected === 0 || total.affected >= limit) {
      clearProgress(terminal);
      return { result: total, isStopped };
    }
  }
}

/** Describes every condition, so that a typo is noticed: `named card.charge in queue billing, finished since 13:40`. */
function describeFilter(filter: JobFilter, group: string | undefined, now: number): string {
  const { names, queues, scope, reasons, text, metadata = {}, createdFrom, finishedFrom } = filter;
  const { createdBefore, finishedBefore, batchOf, subject } = filter;
  const labels = Object.entries(metadata).map(([key, value]) => `${key}=${value}`);

  return [
    names && ` named ${names.join(', ')}`,
    subject !== undefined && ` with subject ${subject}`,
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

/** The dry run of the change stops after this many jobs. Beyond that, the preview only counts the matching jobs. */
const maxExamined = 1000;

interface Preview {
  /** How many jobs would be changed. */
  readonly count: number;
  /** Whether there are more than were counted. */
  readonly isMore: boolean;
  /** How many matching jobs would be skipped. */
  readonly skipped: number;
  /** How many jobs were examined to count `skipped`; null if all were. */
  readonly examined: number | null;
  /** How many dependent jobs would be requeued too. */
  readonly further: number;
  /** Whether `further` is about the same jobs as `count`. */
  readonly isExact: boolean;
}

/** Counts the jobs that would be changed. Its cost is bounded: `admin.count()` stops at 10,000 jobs. */
async function previewOf(invocation: Invocation, change: Change, filter: Selection, limit: number): Promise<Preview> {
  const { result, isStopped } = await runUntilStopped<BulkAnswer>(
    onProgress => change.changeMany(invocation, filter, { limit: 'all', preview: true, onProgress }),
    ({ matched }) => matched >= maxExamined,
  );
  const skipped = result.matched - result.affected;
  // The database can't count a group.
  const { count, isMore } =
    isStopped && filter.group === undefined
      ? await invocation.shown.count(null, filter)
      : { count: isStopped ? result.matched : result.affected, isMore: isStopped };

  const examined = isStopped ? result.matched : null;

  const dependents = { further: result.dependents ?? 0, isExact: !isStopped && count <= limit };

  return { count: Math.min(count, limit), isMore: isMore && count < limit, skipped, examined, ...dependents };
}

/** Creates a command that takes ids or the filters of `list`, so it can act on exactly what `list` shows. */
export function commandFor(base: Change): Command {
  const { name, summary, options, examples } = base;

  return {
    name,
    args: '[ID…]',
    summary,
    options: { ...filterOptions, ...options },
    examples,
    isReadOnly: false,
    run: async invocation => {
      const isFiltered = Object.keys({ ...filterOptions, ...groupOption }).some(
        option => invocation.values.has(option) && option !== 'scope',
      );
      const ids = invocation.args.length;
      if (ids > 0 && isFiltered) {
        throw usageError('Specify job IDs or filters, not both.');
      }
      if (ids === 0 && !isFiltered && !invocation.values.has('scope')) {
        throw usageError(`Specify job IDs or the filters of \`list\`, for example: ${examples.at(-1)}`);
      }

      const change = base.variantFor?.(invocation) ?? base;
      const askConfirmation = () => confirm(invocation, impactOf(change, ids !== 1));
      return (ids > 0 ? changeByIds : changeMatching)(invocation, change, askConfirmation);
    },
  };
}

/** Takes only ids: `jobs.reschedule()` has no `onlyIf` with which to recheck a filter. */
export const reschedule: Command = {
  name: 'reschedule',
  args: 'ID…',
  summary: 'Changes when queued or awaiting jobs are due.',
  options: {
    at: {
      value: 'TIME',
      summary: 'The new time: 2h (from now), 9am (the next one), "tomorrow 13:40" or 2026-12-24T09:00.',
    },
    scope: filterOptions.scope!,
  },
  examples: ['reschedule order-77:reminder --at 2h', 'reschedule order-77:reminder --at 2026-12-24T09:00'],
  isReadOnly: false,
  run: async invocation => {
    const { args, values, terminal, shown } = invocation;
    const time = values.text('at');
    if (args.length === 0 || time === undefined) {
      throw usageError(`Specify job IDs and --at, for example: ${reschedule.examples[0]}`);
    }
    const now = terminal.now();
    const at = parseTime('at', time, now);
    // An unknown id may be the rest of an unquoted time, as in `--at 9am monday`.
    for (const id of args) {
      if ((await locateJob(shown, id, values.text('scope'))) === null) {
        const message = `Nothing was changed. Job ${id} was not found. If that is part of the time, put the time in quotes.`;
        throw new CliError('NOT_FOUND', exitCodes.problemFound, message);
      }
    }
    const resultTexts = {
      rescheduled: at.getTime() > now ? `✓ is rescheduled to ${formatTime(at, now)}` : '✓ is rescheduled to now',
      not_waiting: 'is running or has finished',
      not_found: 'was not found',
    };

    return changeByIds(
      invocation,
      { changeOne: (jobs, id, { actor }) => jobs.reschedule(id, at, { actor }), resultTexts },
      () => confirm(invocation, impactOf({}, args.length > 1)),
    );
  },
};
