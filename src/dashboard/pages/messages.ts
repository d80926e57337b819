import type { DeadLetteredMessage, OutboxFilter, OutboxMessageSnapshot, StopCode } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo, linkWith } from '../links.ts';
import { badge, dropdown, empty, table } from '../components/elements.ts';
import { actionButton, actionForm } from '../components/form.ts';
import { age } from '../components/time.ts';
import { withoutSecrets } from '../redaction/secrets.ts';
import type { Context, Page } from './page.ts';

/** The filter of each outbox tab. */
const outgoing = {
  stopped: { label: 'Needs review', filter: { states: ['review'], reasons: ['refused', 'failures_exhausted', 'too_late', 'damaged'] } },
  waiting: { label: 'Pending', filter: { states: ['pending', 'sending'] } },
  sent: { label: 'Sent', filter: { states: ['sent'] } },
  discarded: { label: 'Discarded', filter: { states: ['review'], reasons: ['discarded'] } },
} as const satisfies Readonly<Record<string, { readonly label: string; readonly filter: OutboxFilter }>>; // prettier-ignore

const received = 'received';

export const messagesPage: Page = {
  menu: 'Messages',
  description: 'Outbox messages and inbox dead letters',
  show: async context => {
    const { query, authorized } = context;
    const { inbox, outbox } = authorized.allScopes();
    const requestedView = query.get('view') ?? '';
    const view = Object.hasOwn(outgoing, requestedView) ? (requestedView as keyof typeof outgoing) : 'stopped';
    const cursor = query.get('cursor');
    const from = cursor === null ? {} : { cursor };

    const [rows, next] = await (async () => {
      if (requestedView === received) {
        const { messages, next } = await inbox.list({}, from);
        return [messages.length === 0 ? noneReceived : receivedTable(context, messages), next] as const;
      }
      const { messages, next } = await outbox.list(outgoing[view].filter, from);
      return [messages.length === 0 ? noneOutgoing[view] : outgoingTable(context, messages), next] as const;
    })();

    return {
      title: 'Messages',
      body: html`${tabs(requestedView === received ? received : view)}
        <div data-live="messages">${rows}</div>
        ${next !== null && html`<nav class="pager" aria-label="More messages"><a class="button" href="${linkWith(query, { cursor: next, told: null })}">Next page</a></nav>`}`, // prettier-ignore
    };
  },
};

function tabs(current: string): Html {
  const views = [...Object.entries(outgoing), [received, { label: 'Inbox dead letters' }] as const];
  return html`<nav class="tabs" aria-label="Messages">
    ${views.map(([view, { label }]) => html`<a href="${linkTo({ page: 'messages', view })}" ${view === current && html`aria-current="page"`}>${label}</a>`)}
  </nav>`; // prettier-ignore
}

function outgoingTable(context: Context, messages: readonly OutboxMessageSnapshot[]): Html {
  return table({
    caption: 'Outgoing messages, newest first',
    rows: messages,
    columns: [
      { label: 'Message', kind: 'main', cell: ({ id, name, version, destination }) => html`<span class="id">${untrustedText(id)}</span>
        <span class="sub">${untrustedText(`${name}@${version}`)}${destination !== null && html` · to ${untrustedText(destination)}`}</span>` },
      { label: 'State', kind: 'wide', cell: message => stateOf(message, context) },
      { label: 'Created', kind: 'small', cell: ({ createdAt }) => age(createdAt, context.now) },
      { label: 'Actions', kind: 'actions', cell: message => buttonsFor(context, message) },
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

function stateOf(message: OutboxMessageSnapshot, { now, options }: Context): Content {
  const { state, stopCode, mayHaveArrived, lastError, nextSendAt, finishedAt, changedBy } = message;
  const error = lastError !== null && state !== 'sent' && html`<span class="sub cut">${untrustedText(withoutSecrets(firstLineOf(lastError), options))}</span>`; // prettier-ignore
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

function firstLineOf(error: string): string {
  return error.split('\n')[0]!;
}

/** Resending can't help a message that missed its send deadline, or was modified in the database (`damaged`). */
const resendable: ReadonlyArray<StopCode | null> = ['refused', 'failures_exhausted'];

function buttonsFor({ access }: Context, { id, state, stopCode }: OutboxMessageSnapshot): Content {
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

function receivedTable({ access, now, options }: Context, messages: readonly DeadLetteredMessage[]): Html {
  return table({
    caption: 'Received messages that failed permanently, newest first',
    rows: messages,
    columns: [
      { label: 'Message', kind: 'main', cell: ({ id, name, version, consumer }) => html`<span class="id">${untrustedText(id)}</span>
        <span class="sub">${untrustedText(`${name}@${version}`)} · for ${untrustedText(consumer)}</span>` },
      { label: 'Error', kind: 'wide', cell: ({ lastError }) => lastError !== null && html`<span class="cut">${untrustedText(withoutSecrets(firstLineOf(lastError), options))}</span>` },
      { label: 'Failures', kind: 'number', cell: ({ failureCount }) => failureCount },
      { label: 'Failed', kind: 'small', cell: ({ deadLetteredAt }) => age(deadLetteredAt, now) },
      { label: 'Actions', kind: 'actions', cell: ({ id, consumer }) => actionButton({ access, action: 'replay-message', label: 'Replay', fields: { id, consumer } }) },
    ],
  }); // prettier-ignore
}

const noneOutgoing: Readonly<Record<keyof typeof outgoing, Html>> = {
  stopped: empty({
    title: 'No messages need review',
    text: 'Messages that can’t be delivered appear here until they are resent or discarded.',
  }),
  waiting: empty({
    title: 'No pending messages',
    text: 'Messages appear here from the commit that adds them until they are sent.',
    code: `await jobs.outbox.add(em, { id: 'order-1:placed', name: 'order.placed', version: '1', content: '{}' });`,
  }),
  sent: empty({
    title: 'No recently sent messages',
    text: 'Sent messages appear here until their retention period ends.',
  }),
  discarded: empty({
    title: 'No discarded messages',
    text: 'Discarded messages appear here until their retention period ends.',
  }),
};

const noneReceived = empty({
  title: 'No dead letters',
  text: 'Received messages appear here when their handler rejects them or exhausts its retries.',
});
