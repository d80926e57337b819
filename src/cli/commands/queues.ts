import type { QueueLoad } from '../../index.ts';
import { exitCodes, usageError } from '../cli-error.ts';
import { confirm } from './confirm.ts';
import { closest } from '../options/parse.ts';
import { databaseLabel, formatCount, formatNumber } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { rejectExtraArgs, singleArg, type Command, type Invocation } from './command.ts';
import { queueColumns, queueSummaries, queueRow, servedQueues } from './queue-summaries.ts';

const list: Command = {
  name: 'queues',
  summary: 'Lists queues with their due and running jobs, lag, pause state and concurrency limit.',
  options: {},
  examples: ['queues'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation, 'To change a queue, use `pause`, `resume` or `limit`.');
    const { shown, stdout, isJson, terminal } = invocation;
    const queues = await queueSummaries(shown, await servedQueues(shown));
    if (isJson) {
      stdout.json({ queues });
      return exitCodes.ok;
    }

    stdout.line(databaseLabel(invocation), ` · ${formatCount(queues.length, 'queue')}`);
    stdout.table(
      queues.length === 0 ? [] : queueColumns,
      queues.map(queue => queueRow(queue, terminal.now())),
    );
    return exitCodes.ok;
  },
};

const pause: Command = {
  name: 'pause',
  args: 'QUEUE',
  summary: 'Pauses a queue. Running jobs continue, but no new ones are claimed.',
  options: {},
  examples: ['pause billing'],
  isReadOnly: false,
  run: invocation => {
    const queue = singleArg(invocation, 'queue name');
    return changeQueue(invocation, queue, 'would be paused', 'is paused', options =>
      invocation.jobs.queues.pause(queue, options),
    );
  },
};

const resume: Command = {
  name: 'resume',
  args: 'QUEUE',
  summary: 'Resumes a paused queue.',
  options: {},
  examples: ['resume billing'],
  isReadOnly: false,
  run: invocation => {
    const queue = singleArg(invocation, 'queue name');
    return changeQueue(invocation, queue, 'would be resumed', 'is resumed', options =>
      invocation.jobs.queues.resume(queue, options),
    );
  },
};

const limit: Command = {
  name: 'limit',
  args: 'QUEUE N',
  summary: 'Sets the concurrency limit of a queue across all executors. `none` removes it.',
  options: {},
  examples: ['limit reports 2', 'limit reports none'],
  isReadOnly: false,
  run: invocation => {
    const [queue, limitArg, ...others] = invocation.args;
    if (queue === undefined || limitArg === undefined || !/^([1-9]\d{0,8}|none)$/.test(limitArg)) {
      throw usageError(
        `${limitArg === undefined ? 'Missing argument' : `Invalid limit "${limitArg}"`}. Specify a queue and a positive integer or \`none\`: limit reports 2. To run no jobs, use \`pause\`. For a limit key, use \`limits set\`.`,
      );
    }
    rejectExtraArgs({ args: others });
    const maxRunning = limitArg === 'none' ? null : Number(limitArg);
    const what = maxRunning === null ? 'no concurrency limit' : `a concurrency limit of ${formatNumber(maxRunning)}`;

    return changeQueue(invocation, queue, `would have ${what}`, `has ${what}`, options =>
      invocation.jobs.queues.limit(queue, maxRunning, options),
    );
  },
};

/**
 * Changes a queue's settings: prints a preview, asks for confirmation, applies the change and prints the job counts.
 */
async function changeQueue(
  invocation: Invocation,
  queue: string,
  previewText: string,
  doneText: string,
  change: (options: { readonly actor: string }) => Promise<QueueLoad & void>,
) {
  const { shown, stdout, stderr, isJson, terminal } = invocation;
  const summaries = await queueSummaries(shown);
  const withJobs = summaries.filter(({ due, running, scheduled }) => due + running + scheduled > 0);
  const inUse = [...withJobs.map(load => load.queue), ...(await servedQueues(shown))];
  const known = [...inUse, ...summaries.map(load => load.queue)];
  const previewOutput = isJson ? stderr : stdout;
  previewOutput.line(databaseLabel(invocation), `: queue ${queue} ${previewText}.`);
  if (!known.includes(queue)) {
    // A queue that has only settings may itself be a typo.
    const suggestion = closest(queue, inUse) ?? closest(queue, known);
    stderr.line(
      styled('yellow', '! '),
      `This queue has no jobs.${suggestion === undefined ? '' : ` Did you mean ${suggestion}?`}`,
    );
  }
  await confirm(invocation, 'settings');

  const { awaiting, queued, running } = await change({ actor: terminal.actor });
  if (isJson) {
    stdout.json({ queue, awaiting, queued, running });
  } else {
    stdout.line(
      styled('green', '✓ '),
      `${queue} ${doneText}. ${formatNumber(queued)} queued, ${formatNumber(running)} running.`,
    );
  }

  return exitCodes.ok;
}

export const queueCommands: readonly Command[] = [list, pause, resume, limit];
