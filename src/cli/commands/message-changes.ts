import type { BulkAnswer, BulkOptions, OutboxControl, OutboxFilter, OutboxState } from '../../index.ts';
import { exitCodes, usageError, type ExitCode } from '../cli-error.ts';
import { confirm } from './confirm.ts';
import { limitOf } from '../options/job-filter.ts';
import { formatCount } from '../output/format-count.ts';
import { databaseLabel } from '../output/database-label.ts';
import { styled } from '../output/span.ts';
import type { Invocation, Command } from './command.ts';
import { messageFilterOf, messageOptions, outgoingColumns, outgoingRow } from './messages.ts';
import { rejectExtraArgs } from './positional-args.ts';

interface Change {
  readonly states: readonly OutboxState[];
  readonly isFinal: boolean;
  readonly previewText: string;
  readonly doneText: string;
  readonly change: (outbox: OutboxControl, filter: OutboxFilter, options: BulkOptions) => Promise<BulkAnswer>;
}

const resend: Change = {
  states: ['review'],
  isFinal: false,
  previewText: 'would be resent',
  doneText: 'queued for resending',
  change: (outbox, filter, options) => outbox.resend(filter, options),
};

const discard: Change = {
  states: ['pending', 'review'],
  isFinal: true,
  previewText: 'would be discarded and never sent',
  doneText: 'discarded',
  change: (outbox, filter, options) => outbox.discard(filter, options),
};

const sampleSize = 3;

/** Prints the count and a sample, asks for confirmation, and changes only messages that existed at that time. */
async function changeMessages(
  invocation: Invocation,
  { states, isFinal, previewText, doneText, change }: Change,
): Promise<ExitCode> {
  const { jobs, args, values, stdout, stderr, isJson, terminal } = invocation;
  const now = terminal.now();
  const filter = messageFilterOf(values, now);
  if (args.length === 0 && Object.keys(filter).length === 0) {
    throw usageError('Specify message IDs, or filters such as --destination NAME or --since 1d.');
  }
  const selection = { ...filter, ...(args.length > 0 && { ids: args }), createdBefore: new Date(now + 1) };
  const max = limitOf(values) ?? Infinity;
  const { affected } = await change(jobs.outbox, selection, { limit: 'all', preview: true });
  const count = Math.min(affected, max);

  const previewOutput = isJson ? stderr : stdout;
  previewOutput.line(
    databaseLabel(invocation),
    `: ${count === 0 ? 'no matching messages' : `${formatCount(count, 'message')} ${previewText}`}.`,
  );
  if (count > 0) {
    const { messages } = await jobs.outbox.list({ ...selection, states }, { limit: Math.min(count, sampleSize) });
    previewOutput.table(
      outgoingColumns,
      messages.map(message => outgoingRow(message, now)),
    );
    await confirm(invocation, isFinal ? 'delete' : count > 1 ? 'many' : 'one');
  }

  const total = { matched: 0, affected: 0 };
  for (let left = count; left > 0;) {
    const result = await change(jobs.outbox, selection, { limit: Math.min(left, 1000), actor: terminal.actor });
    total.matched = Math.max(total.matched, result.matched);
    total.affected += result.affected;
    left = result.affected === 0 ? 0 : left - result.affected;
  }
  if (isJson) {
    stdout.json(total);
  } else if (count > 0) {
    stdout.line(`${formatCount(total.affected, 'message')} ${doneText}.`);
  }

  return total.affected === 0 ? exitCodes.problemFound : exitCodes.ok;
}

/** The text that follows the message id, for each result of `inbox.replay()`. A leading `✓` means success. */
const replayTexts = {
  resent: '✓ will be resent and handled as a new message',
  waits_for_delivery: '✓ will be handled as a new message when your broker redelivers it',
  not_dead_lettered: "isn't a dead letter",
  not_found: 'was not found',
} as const;

export const messageCommands: readonly Command[] = [
  {
    name: 'messages resend',
    args: '[ID…]',
    summary: "Resends outgoing messages that couldn't be sent.",
    options: messageOptions,
    examples: ['messages resend --destination billing --since 1d'],
    isReadOnly: false,
    run: invocation => changeMessages(invocation, resend),
  },
  {
    name: 'messages discard',
    args: '[ID…]',
    summary: 'Permanently discards outgoing messages, which unblocks later messages with the same key.',
    options: messageOptions,
    examples: ['messages discard 0197f3c2-0000-7000-8000-000000000001'],
    isReadOnly: false,
    run: invocation => changeMessages(invocation, discard),
  },
  {
    name: 'messages replay',
    args: 'ID CONSUMER',
    summary: 'Replays a dead letter: a received message that failed permanently.',
    options: {},
    examples: ['messages replay 0197f3c2-0000-7000-8000-000000000001 billing'],
    isReadOnly: false,
    run: async invocation => {
      const { jobs, args, stdout, stderr, isJson, terminal } = invocation;
      const [id, consumer, ...others] = args;
      if (id === undefined || consumer === undefined) {
        throw usageError('Specify a message ID and a consumer: messages replay ID CONSUMER');
      }
      rejectExtraArgs({ args: others });
      (isJson ? stderr : stdout).line(
        databaseLabel(invocation),
        `: message ${id} would be replayed for consumer ${consumer}.`,
      );
      await confirm(invocation, 'one');

      const result = await jobs.inbox.replay(id, consumer, { actor: terminal.actor });
      const isSuccess = replayTexts[result].startsWith('✓');
      if (isJson) {
        stdout.json({ id, consumer, answer: result });
      } else {
        stdout.line(
          isSuccess ? styled('green', '✓ ') : styled('red', '✗ '),
          `${id} ${replayTexts[result].replace('✓ ', '')}.`,
        );
      }
      return isSuccess ? exitCodes.ok : exitCodes.problemFound;
    },
  },
];
