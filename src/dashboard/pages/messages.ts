import type { InboxSummary } from '../../core/internal-api/inbox-summary.ts';
import { byFinishTime } from '../../core/internal-api/message-search.ts';
import type { OutboxFilter } from '../../index.ts';
import { empty } from '../components/elements.ts';
import { heldKeyTable, maxKeysShown } from '../components/held-keys.ts';
import { messageResults } from '../components/message-results.ts';
import { messagePager, outgoingTable } from '../components/message-tables.ts';
import { messageTabs } from '../components/message-tabs.ts';
import { html, type Content, type Html } from '../html.ts';
import { pageIn } from '../queries/dead-messages.ts';
import { keySearchNote } from '../../admin/operator/queries/messages.ts';
import type { Context, Page } from './page.ts';
import { deadLetterView, groupView, replayView, type TabContent } from './inbox-views.ts';

const sent = { states: ['sent'], [byFinishTime]: true } as const;

/** The filter of each outbox tab. */
const outgoing = {
  stopped: { states: ['review'], reasons: ['refused', 'failures_exhausted', 'too_late', 'damaged'] },
  waiting: { states: ['pending', 'sending'] },
  sent,
  discarded: { states: ['review'], reasons: ['discarded'] },
} as const satisfies Readonly<Record<string, OutboxFilter>>;

const inboxViews = { groups: groupView, received: deadLetterView, replays: replayView };

type ViewName = keyof typeof outgoing | keyof typeof inboxViews | 'failing' | 'held';

export const messagesPage: Page = {
  menu: 'Messages',
  description: 'Inbox failures and outbox messages',
  show: async context => {
    const text = context.query.get('text')?.trim() || null;
    const { summary: inbox } = await context.shown.messages().countInbox();
    const view = text === null ? await viewIn(context, inbox) : null;
    const held =
      (inbox !== null || view === 'held') && (await heldKeys(context, view === 'held' ? Infinity : maxKeysShown));
    if (view === 'held') {
      return { title: 'Messages', body: html`${messageTabs(null, inbox)} <div data-live="held">${held || noneHeld}</div>` }; // prettier-ignore
    }

    const { body, ...content } = await (view === null ? searchView(context, text) : contentOf(context, view, inbox));

    return {
      ...content,
      title: 'Messages',
      body: html`<div class="stack banners" data-live="held">${held}</div> ${messageTabs(view, inbox)} ${body}`,
    }; // prettier-ignore
  },
};

async function heldKeys(context: Context, limit: number): Promise<Content> {
  return heldKeyTable(context, await context.shown.messages().heldKeys({}, limit));
}

async function viewIn(context: Context, inbox: InboxSummary | null): Promise<ViewName> {
  const requested = context.query.get('view') ?? '';
  const isKnown =
    ['failing', 'held'].includes(requested) || isOutgoing(requested) || Object.hasOwn(inboxViews, requested);
  const view = isKnown ? (requested as ViewName) : await viewThatNeedsAttention(context, inbox);

  return view === 'groups' && context.query.get('group')?.trim() ? 'received' : view;
}

async function viewThatNeedsAttention({ query, shown }: Context, inbox: InboxSummary | null): Promise<ViewName> {
  const messages = shown.messages();

  // A cursor without a view continues the outbox's list. A database role may be unable to read one of the two tables.
  if (query.has('cursor') || (await messages.hasOutgoing(outgoing.stopped).catch(() => false))) return 'stopped';
  if (inbox === null) {
    const found = await messages.deadLetters({}, { limit: 1 }).catch(() => null);
    return found?.messages.length ? 'received' : 'stopped';
  }
  if (inbox.deadLetters.count > 0) return 'groups';
  if (inbox.replays.length > 0) return 'replays';
  return inbox.failing.count > 0 ? 'failing' : 'stopped';
}

function contentOf(context: Context, view: Exclude<ViewName, 'held'>, inbox: InboxSummary | null): Promise<TabContent> {
  if (view === 'failing') return searchView(context, null);

  return isOutgoing(view) ? outgoingView(context, view) : inboxViews[view](context, inbox);
}

function isOutgoing(view: string): view is keyof typeof outgoing {
  return Object.hasOwn(outgoing, view);
}

async function outgoingView(context: Context, view: keyof typeof outgoing): Promise<TabContent> {
  const { query, shown } = context;
  const { messages, next } = await shown.messages().outgoing(outgoing[view], pageIn(query));
  const rows = messages.length === 0 ? noneOutgoing[view] : outgoingTable(context, messages);

  return { body: html`<div data-live="messages">${rows}</div> ${messagePager(query, next)}` }; // prettier-ignore
}

/** @param text null for the failing receipts */
async function searchView(context: Context, text: string | null): Promise<TabContent> {
  const results = await messageResults(context, text);

  return {
    // Each refresh repeats the scan.
    refresh: context.query.has('depth') ? 0 : 30,
    body: html`<div data-live="messages">
      ${results.tables || (!results.hasTimedOut && (text === null ? noneFailing : noneMatching(context)))}
      ${results.reach}
    </div>`,
  };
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

function noneMatching({ access }: Context): Html {
  return empty({
    title: 'No matching messages found',
    text: access.mayReadMessages
      ? `Search for an ID, a key, a correlation ID or a consumer’s error. Content isn’t searched. ${keySearchNote}`
      : 'Search for an ID, or the class or code of a consumer’s error. Other text requires the permission mayReadMessages.',
  });
}

const noneHeld = empty({
  title: 'No held keys',
  text: 'A key appears here while a dead letter holds it, so that its later messages wait.',
});

const noneFailing = empty({
  title: 'No failing messages found',
  text: 'Received messages appear here from their first failure until they are processed or dead-lettered.',
});
