import type { ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import { scheduleAmbiguities } from '../../core/input/schedule-advice.ts';
import type { RecurringSnapshot } from '../../index.ts';
import { CliError, exitCodes, usageError } from '../cli-error.ts';
import type { JobRef, ScopedActions } from './actions.ts';
import { confirm, type Impact } from './confirm.ts';
import { filterOptions } from '../options/job-filter.ts';
import { databaseLabel, formatCount, formatTime, shellQuote } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { rejectExtraArgs, singleArg, type Command } from './command.ts';
import { nameOf, stateOf } from './job-table.ts';
import { locateJob } from './locate-job.ts';

const options = { scope: filterOptions.scope! };

const list: Command = {
  name: 'recurring',
  summary: 'Lists recurring (cron) jobs with their next run and the state of their last run.',
  options,
  examples: ['recurring'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation, 'To change a recurring job, use `recurring pause`, `resume`, `run` or `remove`.');
    const { shown, values, stdout, isJson, terminal } = invocation;
    const recurring = await allRecurring(shown, values.text('scope'));
    if (isJson) {
      stdout.json({ recurring });
      return exitCodes.ok;
    }

    const executors = recurring.some(job => job.isDeclared) ? await shown.executors() : [];
    const declaredIds = executors.flatMap(({ schedules = [] }) => schedules);
    stdout.line(databaseLabel(invocation), ` · ${formatCount(recurring.length, 'recurring job')}`);
    stdout.table(
      recurring.length === 0
        ? []
        : ['ID', 'SCOPE', 'SCHEDULE', 'TIME ZONE', 'NAME', 'NEXT RUN', 'LAST RUN', ''].map(title => ({ title })),
      recurring.map(job => [
        job.id,
        job.scope,
        job.every === undefined ? job.cron : `every ${job.every}`,
        job.every === undefined ? job.timeZone : '',
        nameOf(job),
        nextRunOf(job, declaredIds, terminal.now()),
        formatTime(job.lastFireAt, terminal.now()),
        job.lastState === null ? '' : stateOf(job.lastState),
      ]),
    );
    for (const job of recurring) {
      for (const { reading } of scheduleAmbiguities(job)) {
        invocation.stderr.line(styled('yellow', '! '), `${job.id}: ${reading}`);
      }
    }
    return exitCodes.ok;
  },
};

function nextRunOf({ id, isPaused, isDeclared, nextFireAt }: RecurringSnapshot, declaredIds: string[], now: number) {
  if (isPaused) {
    return styled('yellow', 'paused');
  }

  return isDeclared && !declaredIds.includes(id)
    ? styled('yellow', 'no executor declares it')
    : formatTime(nextFireAt, now);
}

interface Action {
  readonly name: string;
  readonly summary: string;
  readonly impact: Impact;
  readonly previewText: string;
  readonly doneText: string;
  readonly act: (
    recurring: ScopedActions['recurring'],
    id: string,
    by: { readonly actor: string },
  ) => Promise<boolean | JobRef | null>;
}

const actions: readonly Action[] = [
  {
    name: 'pause',
    summary: 'Pauses a recurring job. It enqueues no jobs until it is resumed.',
    impact: 'settings',
    previewText: 'would be paused',
    doneText: 'is paused',
    act: (recurring, id, by) => recurring.pause(id, by),
  },
  {
    name: 'resume',
    summary: 'Resumes a recurring job at its next occurrence. Missed occurrences are skipped.',
    impact: 'settings',
    previewText: 'would be resumed at its next occurrence',
    doneText: 'is resumed',
    act: (recurring, id, by) => recurring.resume(id, by),
  },
  {
    name: 'run',
    summary: 'Enqueues one job now. The next occurrence is unchanged.',
    impact: 'one',
    previewText: 'would enqueue one job now',
    doneText: 'enqueued a job',
    act: (recurring, id, by) => recurring.runNow(id, by),
  },
  {
    name: 'remove',
    summary: 'Removes a recurring job, but not the jobs that it has enqueued.',
    impact: 'delete',
    previewText: 'would be removed',
    doneText: 'is removed',
    act: (recurring, id, by) => recurring.remove(id, by),
  },
];

function commandFor({ name, summary, impact, previewText, doneText, act }: Action): Command {
  return {
    name: `recurring ${name}`,
    args: 'ID',
    summary,
    options,
    examples: [`recurring ${name} nightly-report`],
    isReadOnly: false,
    run: async invocation => {
      const { jobs, shown, values, stdout, stderr, isJson, terminal } = invocation;
      const { scope, id } = await requireRecurring(
        shown,
        singleArg(invocation, 'recurring job ID'),
        values.text('scope'),
      );
      (isJson ? stderr : stdout).line(databaseLabel(invocation), `: recurring job ${id} ${previewText}.`);
      await confirm(invocation, impact);

      const result = await act(jobs.scope(scope).recurring, id, { actor: terminal.actor });
      if (result === false || result === null) {
        throw notFound(id);
      }
      if (isJson) {
        stdout.json({
          id,
          scope,
          ...(typeof result === 'object' && { job: await locateJob(shown, result.id, scope) }),
        });
      } else {
        stdout.line(styled('green', '✓ '), `${id} ${doneText}.`);
      }
      return exitCodes.ok;
    },
  };
}

/**
 * Finds a recurring job by its id, or else a declared one by its id without the prefix.
 *
 * @throws CliError if there is none, or several scopes have one
 */
async function requireRecurring(shown: ShownJobs, id: string, scope: string | undefined): Promise<RecurringSnapshot> {
  const all = await allRecurring(shown, scope);
  const [exact, ...others] = all.filter(job => job.id === id);
  const found = exact ?? all.find(job => job.isDeclared && job.id === `declared:${id}`);
  if (found === undefined) {
    throw notFound(id);
  }
  if (others.length > 0) {
    const scopes = [found, ...others].slice(0, 5).map(job => `--scope ${shellQuote(job.scope)}`);
    throw usageError(`Recurring job ${id} exists in ${others.length + 1} scopes. Add ${scopes.join(' or ')}`);
  }

  return found;
}

async function allRecurring(shown: ShownJobs, scope: string | undefined): Promise<readonly RecurringSnapshot[]> {
  const all: RecurringSnapshot[] = [];
  let cursor: string | null | undefined;
  while (cursor !== null) {
    const page = await shown.recurring(scope ?? null, { limit: 200, ...(cursor !== undefined && { cursor }) });
    all.push(...page.recurring);
    cursor = page.next;
  }

  return all;
}

function notFound(id: string): CliError {
  return new CliError(
    'NOT_FOUND',
    exitCodes.problemFound,
    `Recurring job ${id} not found. Run \`recurring\` to list them.`,
  );
}

export const recurringCommands: readonly Command[] = [list, ...actions.map(commandFor)];
