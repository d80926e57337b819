import type { Jobs, RecurringControl, RecurringSnapshot } from '../../index.ts';
import { CliError, exitCodes, wrongUse } from '../cli-error.ts';
import { confirm, type Reach } from '../guard/confirm.ts';
import { filterOptions } from '../options/job-filter.ts';
import { countOf } from '../screen/counts.ts';
import { nameOf as databaseName } from '../screen/header.ts';
import { shellWord } from '../screen/shell-word.ts';
import { styled } from '../screen/span.ts';
import { timeOf } from '../screen/times.ts';
import type { Command } from './command.ts';
import { nameOf, stateOf } from './job-table.ts';
import { refuseWords, theWord } from './refuse-words.ts';

const options = { scope: filterOptions.scope! };

const list: Command = {
  name: 'recurring',
  summary: 'Lists recurring (cron) jobs with their next run and the state of their last run.',
  options,
  examples: ['recurring'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call, 'To change a recurring job, use `recurring pause`, `resume`, `run` or `remove`.');
    const { jobs, given, screen, isJson, terminal } = call;
    const recurring = await allRecurring(jobs, given.text('scope'));
    if (isJson) {
      screen.json({ recurring });
      return exitCodes.fine;
    }

    screen.line(databaseName(call), ` · ${countOf(recurring.length, 'recurring job')}`);
    screen.table(
      recurring.length === 0
        ? []
        : ['ID', 'SCOPE', 'CRON', 'TIME ZONE', 'NAME', 'NEXT RUN', 'LAST RUN', ''].map(title => ({ title })),
      recurring.map(job => [
        job.id,
        job.scope,
        job.cron,
        job.timeZone,
        nameOf(job),
        job.isPaused ? styled('yellow', 'paused') : timeOf(job.nextFireAt, terminal.now()),
        timeOf(job.lastFireAt, terminal.now()),
        job.lastState === null ? '' : stateOf(job.lastState),
      ]),
    );
    return exitCodes.fine;
  },
};

interface Action {
  readonly name: string;
  readonly summary: string;
  readonly reach: Reach;
  readonly would: string;
  readonly done: string;
  readonly act: (recurring: RecurringControl, id: string, by: { readonly actor: string }) => Promise<unknown>;
}

const actions: readonly Action[] = [
  {
    name: 'pause',
    summary: 'Pauses a recurring job. It enqueues no jobs until it is resumed.',
    reach: 'steer',
    would: 'would be paused',
    done: 'is paused',
    act: (recurring, id, by) => recurring.pause(id, by),
  },
  {
    name: 'resume',
    summary: 'Resumes a recurring job at its next occurrence. Missed occurrences are skipped.',
    reach: 'steer',
    would: 'would be resumed at its next occurrence',
    done: 'is resumed',
    act: (recurring, id, by) => recurring.resume(id, by),
  },
  {
    name: 'run',
    summary: 'Enqueues one job now. The next occurrence is unchanged.',
    reach: 'one',
    would: 'would enqueue one job now',
    done: 'enqueued a job',
    act: (recurring, id, by) => recurring.runNow(id, by),
  },
  {
    name: 'remove',
    summary: 'Removes a recurring job, but not the jobs that it has enqueued.',
    reach: 'delete',
    would: 'would be removed',
    done: 'is removed',
    act: (recurring, id, by) => recurring.remove(id, by),
  },
];

function commandFor({ name, summary, reach, would, done, act }: Action): Command {
  return {
    name: `recurring ${name}`,
    words: 'ID',
    summary,
    options,
    examples: [`recurring ${name} nightly-report`],
    isReadOnly: false,
    run: async call => {
      const { jobs, given, screen, notes, isJson, terminal } = call;
      const { scope, id } = await theRecurring(jobs, theWord(call, 'recurring job ID'), given.text('scope'));
      (isJson ? notes : screen).line(databaseName(call), `: recurring job ${id} ${would}.`);
      await confirm(call, reach);

      const answer = await act(jobs.scope(scope).recurring, id, { actor: terminal.actor });
      if (answer === false || answer === null) {
        throw notFound(id);
      }
      if (isJson) {
        screen.json({ id, scope, ...(typeof answer === 'object' && { job: answer }) });
      } else {
        screen.line(styled('green', '✓ '), `${id} ${done}.`);
      }
      return exitCodes.fine;
    },
  };
}

/** @throws CliError if the recurring job doesn't exist, or exists in several scopes */
async function theRecurring(jobs: Jobs, id: string, scope: string | undefined): Promise<RecurringSnapshot> {
  const [found, ...others] = (await allRecurring(jobs, scope)).filter(job => job.id === id);
  if (found === undefined) {
    throw notFound(id);
  }
  if (others.length > 0) {
    const scopes = [found, ...others].slice(0, 5).map(job => `--scope ${shellWord(job.scope)}`);
    throw wrongUse(`Recurring job ${id} exists in ${others.length + 1} scopes. Add ${scopes.join(' or ')}`);
  }

  return found;
}

async function allRecurring(jobs: Jobs, scope: string | undefined): Promise<readonly RecurringSnapshot[]> {
  if (scope !== undefined) {
    return jobs.scope(scope).recurring.list();
  }

  const all: RecurringSnapshot[] = [];
  let cursor: string | null | undefined;
  while (cursor !== null) {
    const page = await jobs.admin.recurring({ limit: 200, ...(cursor !== undefined && { cursor }) });
    all.push(...page.recurring);
    cursor = page.next;
  }

  return all;
}

function notFound(id: string): CliError {
  return new CliError(
    'NOT_FOUND',
    exitCodes.needsYou,
    `Recurring job ${id} not found. Run \`recurring\` to list them.`,
  );
}

export const recurringCommands: readonly Command[] = [list, ...actions.map(commandFor)];
