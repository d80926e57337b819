import type { QueueLoad } from '../../index.ts';
import { exitCodes, wrongUse } from '../cli-error.ts';
import { confirm } from '../guard/confirm.ts';
import { closest } from '../options/closest.ts';
import { countOf, numberOf } from '../screen/counts.ts';
import { nameOf } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import type { Call, Command } from './command.ts';
import { queueColumns, queueLoads, queueRow } from './queue-loads.ts';
import { refuseWords, theWord } from './refuse-words.ts';

const list: Command = {
  name: 'queues',
  summary: 'Lists queues with their due and running jobs, lag, pause state and concurrency limit.',
  options: {},
  examples: ['queues'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call, 'To change a queue, use `pause`, `resume` or `limit`.');
    const { jobs, screen, isJson, terminal } = call;
    const queues = await queueLoads(jobs);
    if (isJson) {
      screen.json({ queues });
      return exitCodes.fine;
    }

    screen.line(nameOf(call), ` · ${countOf(queues.length, 'queue')}`);
    screen.table(
      queues.length === 0 ? [] : queueColumns,
      queues.map(queue => queueRow(queue, terminal.now())),
    );
    return exitCodes.fine;
  },
};

const pause: Command = {
  name: 'pause',
  words: 'QUEUE',
  summary: 'Pauses a queue. Running jobs continue, but no new ones are claimed.',
  options: {},
  examples: ['pause billing'],
  isReadOnly: false,
  run: call => {
    const queue = theWord(call, 'queue name');
    return steer(call, queue, 'would be paused', 'is paused', by => call.jobs.queues.pause(queue, by));
  },
};

const resume: Command = {
  name: 'resume',
  words: 'QUEUE',
  summary: 'Resumes a paused queue.',
  options: {},
  examples: ['resume billing'],
  isReadOnly: false,
  run: call => {
    const queue = theWord(call, 'queue name');
    return steer(call, queue, 'would be resumed', 'is resumed', by => call.jobs.queues.resume(queue, by));
  },
};

const limit: Command = {
  name: 'limit',
  words: 'QUEUE N',
  summary: 'Sets the concurrency limit of a queue across all executors. `none` removes it.',
  options: {},
  examples: ['limit reports 2', 'limit reports none'],
  isReadOnly: false,
  run: call => {
    const [queue, most, ...others] = call.words;
    if (queue === undefined || most === undefined || !/^([1-9]\d{0,8}|none)$/.test(most)) {
      throw wrongUse(
        `${most === undefined ? 'Missing argument' : `Invalid limit "${most}"`}. Specify a queue and a positive integer or \`none\`: limit reports 2. To run no jobs, use \`pause\`.`,
      );
    }
    refuseWords({ words: others });
    const maxRunning = most === 'none' ? null : Number(most);
    const what = maxRunning === null ? 'no concurrency limit' : `a concurrency limit of ${numberOf(maxRunning)}`;

    return steer(call, queue, `would have ${what}`, `has ${what}`, by => call.jobs.queues.limit(queue, maxRunning, by));
  },
};

/**
 * Changes a queue's settings: prints a preview, asks for confirmation, applies the change and prints the job counts.
 */
async function steer(
  call: Call,
  queue: string,
  would: string,
  done: string,
  change: (by: { readonly actor: string }) => Promise<QueueLoad & void>,
) {
  const { jobs, screen, notes, isJson, terminal } = call;
  const known = (await queueLoads(jobs)).map(load => load.queue);
  const head = isJson ? notes : screen;
  head.line(nameOf(call), `: queue ${queue} ${would}.`);
  if (!known.includes(queue)) {
    const meant = closest(queue, known);
    notes.line(
      styled('yellow', '! '),
      `This queue has no jobs.${meant === undefined ? '' : ` Did you mean ${meant}?`}`,
    );
  }
  await confirm(call, 'steer');

  const { awaiting, queued, running } = await change({ actor: terminal.actor });
  if (isJson) {
    screen.json({ queue, awaiting, queued, running });
  } else {
    screen.line(styled('green', '✓ '), `${queue} ${done}. ${numberOf(queued)} queued, ${numberOf(running)} running.`);
  }

  return exitCodes.fine;
}

export const queueCommands: readonly Command[] = [list, pause, resume, limit];
