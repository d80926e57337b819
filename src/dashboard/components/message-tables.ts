import { errorSummary } from '../../core/input/error-summary.ts';
import type { StopCode } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo, linkWith } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { encodeReceipt, type DeadLetterField } from '../queries/dead-messages.ts';
import {
  isUnreadable,
  outgoingStateOf,
  receivedStateOf,
  waitsForDelivery,
  type ShownDeadLetter,
  type ShownOutgoing,
  type ShownReceipt,
} from '../../admin/operator/queries/messages.ts';
import { kindOf, type DeadLetterKind } from '../../admin/operator/replay-selection.ts';
import { isMasked } from '../../admin/operator/shown/shown-to.ts';
import { badge, dropdown, table, type Column } from './elements.ts';
import { actionButton, actionForm } from './form.ts';
import { age } from './time.ts';

export function outgoingTable(context: Context, messages: readonly ShownOutgoing[]): Html {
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

export function outgoingState(message: ShownOutgoing, now: Date): Content {
  const { state, stopCode, mayHaveArrived, lastError, nextSendAt, finishedAt, changedBy } = message;
  const error = lastError !== null && state !== 'sent' && html` <span class="sub cut">${untrustedText(errorSummary(lastError))}</span>`; // prettier-ignore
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

export function outgoingButtons({ access }: Context, message: ShownOutgoing): Content {
  const { id, state, stopCode } = message;
  const fields = { id, seen: outgoingStateOf(message) };
  const isActionable = state === 'pending' || (state === 'review' && stopCode !== 'discarded');
  if (!isActionable || !access.mayDo('discard-message')) {
    return null;
  }

  return html`<div class="row">
    ${resendable.includes(stopCode) && actionButton({ access, action: 'resend-message', label: 'Resend', fields })}
    ${dropdown(
      'Discard…',
      'plain',
      actionForm({
        access,
        action: 'discard-message',
        className: 'stack',
        fields,
        content: html`<p>The message will never be sent. Later messages with the same key are unblocked.</p>
          <button class="button danger">Discard message</button>`,
      }),
    )}
  </div>`; // prettier-ignore
}

type Received = ShownDeadLetter | ShownReceipt;

const receivedColumns: ReadonlyArray<Column<Received>> = [
  { label: 'Message', kind: 'main', cell: receivedName },
  { label: 'Error', kind: 'wide', cell: errorCell },
  { label: 'Failures', kind: 'number', cell: ({ failureCount }) => failureCount },
];

function errorCell(message: Received): Content {
  const label = 'state' in message && message.state === 'processed' && 'Earlier error: ';
  return (
    message.lastError !== null &&
    html`<span class="cut">${label}${untrustedText(errorSummary(message.lastError))}</span>`
  );
}

export function deadLetterTable(context: Context, messages: readonly ShownDeadLetter[]): Html {
  const { access } = context;
  const canSelect = access.mayDo('discard-selected-dead-letters');
  const rows = table({
    caption: 'Received messages that failed permanently, newest first',
    rows: messages,
    columns: [
      ...(canSelect ? [{ label: 'Select', kind: 'pick', cell: checkbox } as const] : []),
      ...receivedColumns,
      failedColumn(context),
      { label: 'Actions', kind: 'actions', cell: message => deadLetterButtons(context, message) },
    ],
  });

  return canSelect ? html`<div class="selection">${rows} ${selectionForm(context)}</div>` : rows;
}

/** The rows have forms of their own, so this form can't contain them. Their checkboxes name it instead. */
const selectionFormId = 'selected-dead-letters';

function checkbox(message: ShownDeadLetter): Html {
  const label = `Select ${message.id} for ${message.consumer}`;
  return html`<input type="checkbox" form="${selectionFormId}" name="letter" value="${encodeReceipt(message)}" aria-label="${label}" />`; // prettier-ignore
}

function selectionForm({ access }: Context): Html {
  return actionForm({
    access,
    id: selectionFormId,
    className: 'selected row',
    content: html`<span data-count>Bulk actions:</span>
      <button class="button" name="action" value="replay-selected-dead-letters">Replay selected…</button>
      <button class="button" name="action" value="discard-selected-dead-letters">Discard selected…</button>`,
  });
}

export function messagePager(query: URLSearchParams, next: string | null): Content {
  return next !== null && html`<nav class="pager" aria-label="More messages"><a class="button" href="${linkWith(query, { cursor: next, told: null })}">Next page</a></nav>`; // prettier-ignore
}

export function deadLetterSample(context: Context, messages: readonly ShownDeadLetter[]): Html {
  const columns = [...receivedColumns, failedColumn(context)];
  return html`<section><h2 class="over">Most recent matches</h2>${table({ caption: 'Sample of the dead letters', rows: messages, columns })}</section>`; // prettier-ignore
}

function failedColumn(context: Context): Column<ShownDeadLetter> {
  const cell = (message: ShownDeadLetter) =>
    html`${age(message.deadLetteredAt, context.now)} <div>${storageBadge(message)}</div>`; // prettier-ignore

  return { label: 'Failed', kind: 'small', cell };
}

const storageBadges: Readonly<Record<DeadLetterKind, Content>> = {
  stored: null,
  replaying: badge('replay requested', 'good'),
  unstored: badge('not stored'),
  unreadable: badge('unreadable', 'warn'),
};

function storageBadge(message: Received): Content {
  const hasFailedAgain = !('state' in message) && message.stored?.hasFailedAgain;
  const storage = hasFailedAgain ? badge('failed again', 'bad') : storageBadges[kindOf(message)];

  return message.stored?.holdsKey ? html`${storage} ${badge('holds its key', 'bad')}` : storage;
}

export function receiptTable(context: Context, receipts: readonly ShownReceipt[]): Html {
  return table({
    caption: 'Received messages',
    rows: receipts,
    columns: [
      ...receivedColumns,
      { label: 'State', kind: 'small', cell: receipt => receiptState(receipt, context) },
      { label: 'Actions', kind: 'actions', cell: receipt => isDiscardable(receipt) && deadLetterButtons(context, receipt) },
    ],
  }); // prettier-ignore
}

function isDiscardable(receipt: ShownReceipt): boolean {
  const isReplayed = (receipt.stored !== undefined && !receipt.stored.isWaiting) || waitsForDelivery(receipt);
  return isDeadLetter(receipt) || (isReplayed && !isUnreadable(receipt));
}

function receiptState(receipt: ShownReceipt, context: Context): Content {
  const { state, failureCount, nextAttemptAt, finishedAt, stored } = receipt;
  const { now } = context;
  const described = (label: Html, detail: Content) => html`${label} <span class="sub">${detail}</span>`;
  if (finishedAt !== null) {
    return described(
      state === 'dead_lettered'
        ? html`${badge('dead letter', 'bad')} ${storageBadge(receipt)}`
        : badge(state, state === 'processed' ? 'good' : undefined),
      age(finishedAt, now),
    );
  }

  if (state === 'waiting' || waitsForDelivery(receipt)) {
    return described(badge('waiting'), state === 'waiting' ? 'for its key' : 'for a delivery');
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

function deadLetterButtons({ access }: Context, message: Received): Content {
  const fields = { id: message.id, consumer: message.consumer, seen: receivedStateOf(message) };
  const isReplayable = isDeadLetter(message) && ['stored', 'unstored'].includes(kindOf(message));
  const redelivery = isUnreadable(message)
    ? 'A redelivery is skipped only while the consumer still can’t read it.'
    : 'This consumer will never handle it, even if the broker redelivers it.';

  return access.mayDo('discard-dead-letter') && html`<div class="row">
    ${isReplayable && actionButton({ access, action: 'replay-message', label: 'Replay', fields })}
    ${dropdown(
      'Discard…',
      'plain',
      actionForm({
        access,
        action: 'discard-dead-letter',
        className: 'stack',
        fields,
        content: html`<p>Its error and stored content are permanently erased. ${redelivery}</p>
          <button class="button danger">Discard dead letter</button>`,
      }),
    )}
  </div>`; // prettier-ignore
}

function isDeadLetter(message: Received): boolean {
  return !('state' in message) || message.state === 'dead_lettered';
}

/** The name, key and consumer of a dead letter link to their filters. */
function receivedName(message: Received): Html {
  const { name, consumer, key, stored } = message;
  const filter = (field: DeadLetterField, value: string) => {
    // A filter trims its value.
    const isUsable = isDeadLetter(message) && value === value.trim();
    return isUsable ? linkTo({ page: 'messages', view: 'received', [field]: value }) : null;
  };
  const ofKey = key && stored?.key ? filter('key', key) : null;
  const route = html` · for ${linked(consumer, filter('consumer', consumer))}`;

  return messageName(message, route, { name: filter('name', name), key: ofKey });
}

/** A key without a filter links to the search. */
function messageName(
  message: Received | ShownOutgoing,
  route: Content,
  links: Partial<Record<'name' | 'key', string | null>> = {},
): Html {
  const { id, name, version } = message;
  const key = message.key !== '‹hidden›' && message.key;

  return html`<span class="cut message"><strong>${linked(`${name}@${version}`, links.name)}</strong>${key && html` <span class="quiet">key</span> ${linkedUnlessMasked(key, links.key ?? linkTo({ page: 'messages', text: key }))}`}</span>
    <span class="sub"><a class="id" href="${linkTo({ page: 'message', id })}">${untrustedText(id)}</a>${route}</span>`; // prettier-ignore
}

/** No search or filter finds a masked text. */
export function linkedUnlessMasked(text: string, href: string): Html {
  return linked(text, isMasked(text) ? null : href);
}

function linked(text: string, href: string | null | undefined): Html {
  return href ? html`<a href="${href}">${untrustedText(text)}</a>` : html`${untrustedText(text)}`;
}
