import {
  outboxStates,
  stopCodes,
  type DeadLetteredMessage,
  type OutboxFilter,
  type OutboxMessageSnapshot,
} from '../../index.ts';
import { withoutSecrets } from '../../dashboard/redaction/secrets.ts';
import { exitCodes } from '../cli-error.ts';
import { parseTime } from '../options/parse-time.ts';
import { limitOf, oneOf } from '../options/job-filter.ts';
import type { OptionValues, Options } from '../options/option.ts';
import { formatCount } from '../output/format-count.ts';
import { databaseLabel } from '../output/database-label.ts';
import type { Cell } from '../output/printer.ts';
import { formatDuration, formatTime } from '../output/format-time.ts';
import type { Command } from './command.ts';
import { rejectExtraArgs } from './positional-args.ts';

export const messageOptions: Options = {
  name: { value: 'NAME', isList: true, summary: 'Filters by message name, such as order.placed.' },
  destination: { value: 'NAME', isList: true, summary: 'Filters by destination.' },
  key: { value: 'KEY', isList: true, summary: 'Filters by ordering key.' },
  reason: { value: 'REASON', isList: true, summary: `Filters by the reason for review: ${stopCodes.join(', ')}.` },
  since: { value: 'TIME', summary: 'Only messages created since this time: 30m, 2h, 1d, 13:40 or 2026-12-24.' },
  limit: { value: 'N', summary: 'The maximum number of messages.' },
};

export const messages: Command = {
  name: 'messages',
  summary: "Lists messages that need attention: outgoing ones that couldn't be sent, and received dead letters.",
  options: {
    state: { value: 'STATE', isList: true, summary: `Filters outgoing messages by state: ${outboxStates.join(', ')}.` },
    ...messageOptions,
  },
  examples: ['messages', 'messages --state pending --destination billing'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation, 'To change messages, use `messages resend`, `discard` or `replay`.');
    const { jobs, values, stdout, isJson, terminal } = invocation;
    const now = terminal.now();
    const limit = Math.min(limitOf(values) ?? 50, 200);
    const states = values.has('state') ? { states: oneOf(values, 'state', outboxStates) } : {};
    const counts = await jobs.outbox.counts();
    const outgoing = await jobs.outbox.list({ ...messageFilterOf(values, now), ...states }, { limit });
    const names = values.list('name');
    const received = await jobs.inbox.list(names === undefined ? {} : { names }, { limit });
    if (isJson) {
      stdout.json({ counts, outgoing, received });
      return exitCodes.ok;
    }

    const late = counts.lagMs > 0 ? `, lag ${formatDuration(counts.lagMs)}` : '';
    stdout.line(
      databaseLabel(invocation),
      ` · ${formatCount(counts.pending, 'message')} pending${late} · ${counts.review} in review`,
    );
    stdout.table(
      outgoingColumns,
      outgoing.messages.map(message => outgoingRow(message, now)),
    );
    stdout.table(
      ['RECEIVED', 'NAME', 'CONSUMER', 'FAILED', 'ERROR'].map(title => ({ title })),
      received.messages.map(message => receivedRow(message, now)),
    );
    return exitCodes.ok;
  },
};

export const outgoingColumns = ['ID', 'NAME', 'DESTINATION', 'KEY', 'STATE', 'REASON', 'CREATED', 'ERROR'].map(
  title => ({ title }),
);

export function outgoingRow(message: OutboxMessageSnapshot, now: number): readonly Cell[] {
  const { id, name, destination, key, state, stopCode, createdAt, lastError } = message;
  return [
    id,
    name,
    destination ?? '',
    key ?? '',
    state,
    stopCode ?? '',
    formatTime(createdAt, now),
    errorOf(lastError),
  ];
}

function receivedRow(
  { id, name, consumer, deadLetteredAt, lastError }: DeadLetteredMessage,
  now: number,
): readonly Cell[] {
  return [id, name, consumer, formatTime(deadLetteredAt, now), errorOf(lastError)];
}

function errorOf(error: string | null): string {
  return withoutSecrets(error?.split('\n')[0] ?? '', { redact: 'secrets' });
}

/** @throws CliError for an invalid filter, so that a typo doesn't make a command change more messages */
export function messageFilterOf(values: OptionValues, now: number): Omit<OutboxFilter, 'states'> {
  const [names, destinations, keys] = [values.list('name'), values.list('destination'), values.list('key')];
  const since = values.text('since');

  return {
    ...(names !== undefined && { names }),
    ...(destinations !== undefined && { destinations }),
    ...(keys !== undefined && { keys }),
    ...(values.has('reason') && { reasons: oneOf(values, 'reason', stopCodes) }),
    ...(since !== undefined && { createdFrom: parseTime('since', since, now) }),
  };
}
