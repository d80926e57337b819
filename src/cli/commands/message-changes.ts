import type { BulkAnswer, BulkOptions, OutboxControl, OutboxFilter, OutboxState } from '../../index.ts';
import { exitCodes, wrongUse, type ExitCode } from '../cli-error.ts';
import { confirm } from '../guard/confirm.ts';
import { limitOf } from '../options/job-filter.ts';
import { countOf } from '../screen/counts.ts';
import { nameOf } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import type { Call, Command } from './command.ts';
import { messageFilterOf, messageOptions, outgoingColumns, outgoingRow } from './messages.ts';
import { refuseWords } from './refuse-words.ts';

interface Change {
  readonly states: readonly OutboxState[];
  readonly isFinal: boolean;
  readonly would: string;
  readonly done: string;
  readonly change: (outbox: OutboxControl, filter: OutboxFilter, options: BulkOptions) => Promise<BulkAnswer>;
}

const resend: Change = {
  states: ['review'],
  isFinal: false,
  would: 'would be resent',
  done: 'queued for resending',
  change: (outbox, filter, options) => outbox.resend(filter, options),
};

const discard: Change = {
  states: ['pending', 'review'],
  isFinal: true,
  would: 'would be discarded and never sent',
  done: 'discarded',
  change: (outbox, filter, options) => outbox.discard(filter, options),
};

const examples = 3;

/** Prints the count and a sample, asks for confirmation, and changes only messages that existed at that time. */
async function changeMessages(call: Call, { states, isFinal, would, done, change }: Change): Promise<ExitCode> {
  const { jobs, words, given, screen, notes, isJson, terminal } = call;
  const now = terminal.now();
  const filter = messageFilterOf(given, now);
  if (words.length === 0 && Object.keys(filter).length === 0) {
    throw wrongUse('Specify message IDs, or filters such as --destination NAME or --since 1d.');
  }
  const chosen = { ...filter, ...(words.length > 0 && { ids: words }), createdBefore: new Date(now + 1) };
  const most = limitOf(given) ?? Infinity;
  const { affected } = await change(jobs.outbox, chosen, { limit: 'all', preview: true });
  const count = Math.min(affected, most);

  const head = isJson ? notes : screen;
  head.line(nameOf(call), `: ${count === 0 ? 'no matching messages' : `${countOf(count, 'message')} ${would}`}.`);
  if (count > 0) {
    const { messages } = await jobs.outbox.list({ ...chosen, states }, { limit: Math.min(count, examples) });
    head.table(
      outgoingColumns,
      messages.map(message => outgoingRow(message, now)),
    );
    await confirm(call, isFinal ? 'delete' : count > 1 ? 'many' : 'one');
  }

  const total = { matched: 0, affected: 0 };
  for (let left = count; left > 0;) {
    const answer = await change(jobs.outbox, chosen, { limit: Math.min(left, 1000), actor: terminal.actor });
    total.matched = Math.max(total.matched, answer.matched);
    total.affected += answer.affected;
    left = answer.affected === 0 ? 0 : left - answer.affected;
  }
  if (isJson) {
    screen.json(total);
  } else if (count > 0) {
    screen.line(`${countOf(total.affected, 'message')} ${done}.`);
  }

  return total.affected === 0 ? exitCodes.needsYou : exitCodes.fine;
}

/** The message for each result of a replay. */
const replayed = {
  resent: '✓ will be resent and handled as a new message',
  waits_for_delivery: '✓ will be handled as a new message when your broker redelivers it',
  not_dead_lettered: "isn't a dead letter",
  not_found: 'was not found',
} as const;

export const messageCommands: readonly Command[] = [
  {
    name: 'messages resend',
    words: '[ID…]',
    summary: "Resends outgoing messages that couldn't be sent.",
    options: messageOptions,
    examples: ['messages resend --destination billing --since 1d'],
    isReadOnly: false,
    run: call => changeMessages(call, resend),
  },
  {
    name: 'messages discard',
    words: '[ID…]',
    summary: 'Permanently discards outgoing messages, which unblocks later messages with the same key.',
    options: messageOptions,
    examples: ['messages discard 0197f3c2-0000-7000-8000-000000000001'],
    isReadOnly: false,
    run: call => changeMessages(call, discard),
  },
  {
    name: 'messages replay',
    words: 'ID CONSUMER',
    summary: 'Replays a dead letter: a received message that failed permanently.',
    options: {},
    examples: ['messages replay 0197f3c2-0000-7000-8000-000000000001 billing'],
    isReadOnly: false,
    run: async call => {
      const { jobs, words, screen, notes, isJson, terminal } = call;
      const [id, consumer, ...others] = words;
      if (id === undefined || consumer === undefined) {
        throw wrongUse('Specify a message ID and a consumer: messages replay ID CONSUMER');
      }
      refuseWords({ words: others });
      (isJson ? notes : screen).line(nameOf(call), `: message ${id} would be replayed for consumer ${consumer}.`);
      await confirm(call, 'one');

      const answer = await jobs.inbox.replay(id, consumer, { actor: terminal.actor });
      const isDone = replayed[answer].startsWith('✓');
      if (isJson) {
        screen.json({ id, consumer, answer });
      } else {
        screen.line(
          isDone ? styled('green', '✓ ') : styled('red', '✗ '),
          `${id} ${replayed[answer].replace('✓ ', '')}.`,
        );
      }
      return isDone ? exitCodes.fine : exitCodes.needsYou;
    },
  },
];
