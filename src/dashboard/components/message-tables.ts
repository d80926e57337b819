import type { ReceiptSnapshot } from '../../core/input/message-search.ts';
import type { DeadLetteredMessage, OutboxMessageSnapshot, StopCode } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { waitsForDelivery } from '../queries/messages.ts';
import { kindOf, type DeadLetterKind } from '../queries/replay-selection.ts';
import { badge, dropdown, table, type Column } from './elements.ts';
import { actionButton, actionForm } from './form.ts';
import { age } from './time.ts';

// These tables take messages that are already masked, with the first line of their errors.

export function outgoingTable(context: Context, messages: readonly OutboxMessageSnapshot[]): Html {
  return table({
    caption: 'Outgoing messages',
    rows: messages,
    columns: [
      { label: 'Message', kind: 'main', cell: message => messageName(message, message.destination !== null && html` · to ${untrustedText(message.destination)}`) },
      { label: 'State', kind: 'wide', cell: message => outgoingState(message, context.now) },
      { label: 'Created', kind: 'small', cell: ({ createdAt }) => age(createdAt, context.now) },
      { label: 'Actions', kind: 'actions', cell: message => outgoingButtons(context, message) },
    ],
  }); // prettier-ignore
}

const stopLabels: Readonly<Record<StopCode, string>> = {
  refused: 'Rejected by the receiver',
  failures_exhausted: 'Retries exhausted',
  too_late: 'Send deadline passed',
  damaged: 'Modified in the database',
  discarded: 'Discarded',
};

export function outgoingState(message: OutboxMessageSnapshot, now: Date): Content {
  const { state, stopCode, mayHaveArrived, lastError, nextSendAt, finishedAt, changedBy } = message;
  const error = lastError !== null && state !== 'sent' && html` <span class="sub cut">${untrustedText(lastError)}</span>`; // prettier-ignore
  const by = changedBy !== null && html` by ${untrustedText(changedBy)}`;

  switch (state) {
    case 'sent':
      return html`Sent${finishedAt !== null && html` ${age(finishedAt, now)}`}`;
    case 'sending':
      return html`Sending${error}`;
    case 'pending':
      return html`${nextSendAt === null || nextSendAt <= now ? 'Due' : html`Next attempt ${age(nextSendAt, now)}`}${error}`;
    case 'review':
      return html`${stopCode === null ? 'Needs review' : stopLabels[stopCode]}${stopCode === 'discarded' && by}
      ${mayHaveArrived && badge(stopCode === 'refused' ? 'may have been delivered anyway' : 'may have been delivered', 'warn')}${error}`;
  }
}

/** Resending can't help a message that missed its send deadline, or was modified in the database (`damaged`). */
const resendable: ReadonlyArray<StopCode | null> = ['refused', 'failures_exhausted'];

export function outgoingButtons({ access }: Context, { id, state, stopCode }: OutboxMessageSnapshot): Content {
  const isActionable = state === 'pending' || (state === 'review' && stopCode !== 'discarded');
  if (!isActionable || !access.mayDo('discard-message')) {
    return null;
  }

  return html`<div class="row">
    ${resendable.includes(stopCode) && actionButton({ access, action: 'resend-message', label: 'Resend', fields: { id } })}
    ${dropdown(
      'Discard…',
      'plain',
      actionForm({
        access,
        action: 'discard-message',
        className: 'stack',
        fields: { id },
        content: html`<p>The message will never be sent. Later messages with the same key are unblocked.</p>
          <button class="button danger">Discard message</button>`,
      }),
    )}
  </div>`; // prettier-ignore
}

type Received = DeadLetteredMessage | ReceiptSnapshot;

const receivedColumns: ReadonlyArray<Column<Received>> = [
  { label: 'Message', kind: 'main', cell: message => messageName(message, html` · for ${untrustedText(message.consumer)}`) },
  { label: 'Error', kind: 'wide', cell: errorCell },
  { label: 'Failures', kind: 'number', cell: ({ failureCount }) => failureCount },
]; // prettier-ignore

function errorCell(message: Received): Content {
  const label = 'state' in message && message.state === 'processed' && 'Earlier error: ';
  return message.lastError !== null && html`<span class="cut">${label}${untrustedText(message.lastError)}</span>`;
}

export function deadLetterTable(context: Context, messages: readonly DeadLetteredMessage[]): Html {
  return table({
    caption: 'Received messages that failed permanently, newest first',
    rows: messages,
    columns: [
      ...receivedColumns,
      failedColumn(context),
      { label: 'Actions', kind: 'actions', cell: message => deadLetterButtons(context, message) },
    ],
  }); // prettier-ignore
}

export function deadLetterSample(context: Context, messages: readonly DeadLetteredMessage[]): Html {
  const columns = [...receivedColumns, failedColumn(context)];
  return html`<section><h2 class="over">Most recent matches</h2>${table({ caption: 'Sample of the dead letters', rows: messages, columns })}</section>`; // prettier-ignore
}

function failedColumn(context: Context): Column<DeadLetteredMessage> {
  const cell = (message: DeadLetteredMessage) =>
    html`${age(message.deadLetteredAt, context.now)} <div>${storageBadge(context, message)}</div>`; // prettier-ignore

  return { label: 'Failed', kind: 'small', cell };
}

const storageBadges: Readonly<Record<DeadLetterKind, Content>> = {
  stored: null,
  replaying: badge('replay requested', 'good'),
  unstored: badge('not stored'),
  unreadable: badge('unreadable', 'warn'),
};

/** An inbox without the methods for stored dead letters doesn't say which are stored. */
function storageBadge({ authorized }: Context, message: Received): Content {
  return authorized.hasKeptDeadLetters() && storageBadges[kindOf(message)];
}

export function receiptTable(context: Context, receipts: readonly ReceiptSnapshot[]): Html {
  return table({
    caption: 'Received messages',
    rows: receipts,
    columns: [
      ...receivedColumns,
      { label: 'State', kind: 'small', cell: receipt => receiptState(receipt, context) },
      { label: 'Actions', kind: 'actions', cell: receipt => receipt.state === 'dead_lettered' && deadLetterButtons(context, receipt) },
    ],
  }); // prettier-ignore
}

function receiptState(receipt: ReceiptSnapshot, context: Context): Content {
  const { state, failureCount, nextAttemptAt, finishedAt, stored } = receipt;
  const { now } = context;
  const described = (label: Html, detail: Content) => html`${label} <span class="sub">${detail}</span>`;
  if (finishedAt !== null) {
    return described(
      state === 'processed'
        ? badge('processed', 'good')
        : html`${badge('dead letter', 'bad')} ${storageBadge(context, receipt)}`,
      age(finishedAt, now),
    );
  }

  if (waitsForDelivery(receipt)) {
    return described(badge('waiting'), 'for a delivery');
  }

  const label = failureCount > 0 ? badge('failing', 'warn') : badge('unfinished');
  if (nextAttemptAt === null || nextAttemptAt <= now) {
    return described(
      label,
      html`${stored?.isReplaying ? 'Replay' : 'Redelivery'} due ${age(nextAttemptAt ?? now, now)}`,
    );
  }
  return described(label, state === 'processing' ? 'Being processed' : html`Next attempt ${age(nextAttemptAt, now)}`);
}

function deadLetterButtons({ access, authorized }: Context, message: Received): Content {
  const { id, consumer } = message;
  const isReplayable = ['stored', 'unstored'].includes(kindOf(message));

  return access.mayDo('discard-dead-letter') && html`<div class="row">
    ${isReplayable && actionButton({ access, action: 'replay-message', label: 'Replay', fields: { id, consumer } })}
    ${authorized.hasKeptDeadLetters() && dropdown(
      'Discard…',
      'plain',
      actionForm({
        access,
        action: 'discard-dead-letter',
        className: 'stack',
        fields: { id, consumer },
        content: html`<p>Its error and stored content are permanently erased. This consumer will never handle it, even if the broker redelivers it.</p>
          <button class="button danger">Discard dead letter</button>`,
      }),
    )}
  </div>`; // prettier-ignore
}

function messageName(message: Received | OutboxMessageSnapshot, route: Content): Html {
  const { id, name, version } = message;
  const key = 'key' in message && message.key;

  return html`<a class="id" href="${linkTo({ page: 'message', id })}">${untrustedText(id)}</a>
    <span class="sub">${untrustedText(`${name}@${version}`)}${route}</span>
    ${key && html`<span class="sub">key ${untrustedText(key)}</span>`}`;
}
