import {
  outboxStates,
  stopCodes,
  type DeadLetteredMessage,
  type OutboxFilter,
  type OutboxMessageSnapshot,
} from '../../index.ts';
import { withoutSecrets } from '../../dashboard/redaction/secrets.ts';
import { exitCodes } from '../cli-error.ts';
import { instantOf } from '../options/instant.ts';
import { limitOf, oneOf } from '../options/job-filter.ts';
import type { Given, Options } from '../options/option.ts';
import { countOf } from '../screen/counts.ts';
import { nameOf } from '../screen/header.ts';
import type { Cell } from '../screen/screen.ts';
import { spanOf, timeOf } from '../screen/times.ts';
import type { Command } from './command.ts';
import { refuseWords } from './refuse-words.ts';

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
  run: async call => {
    refuseWords(call, 'To change messages, use `messages resend`, `discard` or `replay`.');
    const { jobs, given, screen, isJson, terminal } = call;
    const now = terminal.now();
    const limit = Math.min(limitOf(given) ?? 50, 200);
    const states = given.has('state') ? { states: oneOf(given, 'state', outboxStates) } : {};
    const counts = await jobs.outbox.counts();
    const outgoing = await jobs.outbox.list({ ...messageFilterOf(given, now), ...states }, { limit });
    const names = given.list('name');
    const received = await jobs.inbox.list(names === undefined ? {} : { names }, { limit });
    if (isJson) {
      screen.json({ counts, outgoing, received });
      return exitCodes.fine;
    }

    const late = counts.lagMs > 0 ? `, lag ${spanOf(counts.lagMs)}` : '';
    screen.line(nameOf(call), ` · ${countOf(counts.pending, 'message')} pending${late} · ${counts.review} in review`);
    screen.table(
      outgoingColumns,
      outgoing.messages.map(message => outgoingRow(message, now)),
    );
    screen.table(
      ['RECEIVED', 'NAME', 'CONSUMER', 'FAILED', 'ERROR'].map(title => ({ title })),
      received.messages.map(message => receivedRow(message, now)),
    );
    return exitCodes.fine;
  },
};

export const outgoingColumns = ['ID', 'NAME', 'DESTINATION', 'KEY', 'STATE', 'REASON', 'CREATED', 'ERROR'].map(
  title => ({ title }),
);

export function outgoingRow(message: OutboxMessageSnapshot, now: number): readonly Cell[] {
  const { id, name, destination, key, state, stopCode, createdAt, lastError } = message;
  return [id, name, destination ?? '', key ?? '', state, stopCode ?? '', timeOf(createdAt, now), errorOf(lastError)];
}

function receivedRow(
  { id, name, consumer, deadLetteredAt, lastError }: DeadLetteredMessage,
  now: number,
): readonly Cell[] {
  return [id, name, consumer, timeOf(deadLetteredAt, now), errorOf(lastError)];
}

function errorOf(error: string | null): string {
  return withoutSecrets(error?.split('\n')[0] ?? '', { redact: 'secrets' });
}

/** @throws CliError for an invalid filter, so that a typo doesn't make a command change more messages */
export function messageFilterOf(given: Given, now: number): Omit<OutboxFilter, 'states'> {
  const [names, destinations, keys] = [given.list('name'), given.list('destination'), given.list('key')];
  const since = given.text('since');

  return {
    ...(names !== undefined && { names }),
    ...(destinations !== undefined && { destinations }),
    ...(keys !== undefined && { keys }),
    ...(given.has('reason') && { reasons: oneOf(given, 'reason', stopCodes) }),
    ...(since !== undefined && { createdFrom: instantOf(since, now) }),
  };
}
