import { byFinishTime } from '../../core/input/message-search.ts';
import type { OutboxFilter } from '../../index.ts';
import { html, type Content, type Html } from '../html.ts';
import { NotFoundError } from '../http/http-errors.ts';
import { linkTo, linkWith } from '../links.ts';
import { deadLetterFilterForm, selectionLinks } from '../components/dead-letter-filter.ts';
import { empty, notice } from '../components/elements.ts';
import { messageResults } from '../components/message-results.ts';
import { deadLetterTable, outgoingTable } from '../components/message-tables.ts';
import { displayedDeadLetters, inboxFilterOf } from '../queries/dead-letters.ts';
import { keySearchNote, maskedForList } from '../queries/messages.ts';
import type { Context, Page, View } from './page.ts';

const sent = { states: ['sent'], [byFinishTime]: true } as const;

/** The filter of each outbox tab. */
const outgoing = {
  stopped: { label: 'Needs review', filter: { states: ['review'], reasons: ['refused', 'failures_exhausted', 'too_late', 'damaged'] } },
  waiting: { label: 'Pending', filter: { states: ['pending', 'sending'] } },
  sent: { label: 'Sent', filter: sent },
  discarded: { label: 'Discarded', filter: { states: ['review'], reasons: ['discarded'] } },
} as const satisfies Readonly<Record<string, { readonly label: string; readonly filter: OutboxFilter }>>; // prettier-ignore

const received = 'received';
const failing = 'failing';

export const messagesPage: Page = {
  menu: 'Messages',
  description: 'Outbox messages and inbox failures',
  show: async context => {
    const { query, authorized, options } = context;
    const { outbox } = authorized.allScopes();
    const requestedView = query.get('view') ?? '';
    const text = query.get('text')?.trim() || null;
    if (text !== null || requestedView === failing) {
      return searchView(context, text);
    }
    if (requestedView === received) {
      return deadLetterView(context);
    }

    const view = Object.hasOwn(outgoing, requestedView) ? (requestedView as keyof typeof outgoing) : 'stopped';
    const { messages, next } = await outbox.list(outgoing[view].filter, pageOf(query));
    const rows = messages.length === 0 ? noneOutgoing[view] : outgoingTable(context, maskedForList(messages, options));
    const link = view === 'stopped' && messages.length === 0 && (await deadLettersLink(context));

    return { title: 'Messages', body: html`${tabs(view)} ${paged(query, [link, rows], next)}` };
  },
};

/** The page opens on the outbox, whose empty tab would suggest that no message needs attention. */
async function deadLettersLink({ authorized }: Context): Promise<Content> {
  // The outbox tabs must also work for a database role that can't read the inbox.
  const page = await authorized
    .allScopes()
    .inbox.list({}, { limit: 1 })
    .catch(() => null);
  const text = html`The inbox has dead letters.
    <a href="${linkTo({ page: 'messages', view: received })}">Show them</a>`;

  return page !== null && page.messages.length > 0 && notice({ kind: 'warn', text });
}

async function deadLetterView(context: Context): Promise<View> {
  const { query, authorized } = context;
  const filter = await inboxFilterOf(context);
  const { messages, next } = await authorized.allScopes().inbox.list(filter, pageOf(query));
  const letters = await displayedDeadLetters(context, messages);
  const none = Object.keys(filter).length === 0 ? noneReceived : noneFiltered;

  return {
    title: 'Messages',
    tools: html`<div class="row" data-live="buttons">${letters.length > 0 && selectionLinks(context)}</div>`,
    body: html`${tabs(received)} ${deadLetterFilterForm(context, letters)}
    ${paged(query, letters.length === 0 ? none : deadLetterTable(context, letters), next)}`,
  };
}

function pageOf(query: URLSearchParams): { readonly cursor?: string } {
  const cursor = query.get('cursor');
  return cursor === null ? {} : { cursor };
}

function paged(query: URLSearchParams, rows: Content, next: string | null): Html {
  return html`<div data-live="messages">${rows}</div>
    ${next !== null && html`<nav class="pager" aria-label="More messages"><a class="button" href="${linkWith(query, { cursor: next, told: null })}">Next page</a></nav>`}`; // prettier-ignore
}

/** @param text null for the failing receipts */
async function searchView(context: Context, text: string | null): Promise<View> {
  const results = await messageResults(context, text);
  if (results === null) {
    throw new NotFoundError('The `jobs` option of this dashboard can’t search messages. Pass the `Jobs` instance.');
  }

  return {
    title: 'Messages',
    // Each refresh repeats the scan.
    refresh: context.query.has('depth') ? 0 : 30,
    body: html`${tabs(text === null ? failing : null)}
      <div data-live="messages">
        ${results.tables || (!results.hasTimedOut && (text === null ? noneFailing : noneMatching))} ${results.reach}
      </div>`,
  };
}

function tabs(current: string | null): Html {
  const views = [
    ...Object.entries(outgoing),
    [failing, { label: 'Inbox failing' }] as const,
    [received, { label: 'Inbox dead letters' }] as const,
  ];
  return html`<nav class="tabs" aria-label="Messages">
    ${views.map(([view, { label }]) => html`<a href="${linkTo({ page: 'messages', view })}" ${view === current && html`aria-current="page"`}>${label}</a>`)}
  </nav>`; // prettier-ignore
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
    title: 'No discarded outgoing messages',
    text: 'Discarded outgoing messages appear here until their retention period ends. Discarded inbox dead letters aren’t listed.',
  }),
};

const noneMatching = empty({
  title: 'No matching messages found',
  text: `Search for an ID, a key, a correlation ID or a consumer’s error. Content isn’t searched. ${keySearchNote}`,
});

const noneFailing = empty({
  title: 'No failing messages found',
  text: 'Received messages appear here from their first failure until they are processed or dead-lettered.',
});

const noneReceived = empty({
  title: 'No dead letters',
  text: 'Received messages appear here when their handler rejects them or exhausts its retries.',
});

const noneFiltered = empty({
  title: 'No matching dead letters',
  text: 'Filters match whole values. A key matches only dead letters that were stored with that key. A masked key matches nothing.',
});
