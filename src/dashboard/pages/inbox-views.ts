import type { InboxSummary } from '../../core/internal-api/inbox-summary.ts';
import type { InboxFilter } from '../../index.ts';
import { deadLetterFilterForm, selectionLinks } from '../components/dead-letter-filter.ts';
import { empty, notice } from '../components/elements.ts';
import { numberText } from '../../admin/operator/format.ts';
import { groupTable } from '../components/message-groups.ts';
import { deadLetterTable, messagePager, receiptTable } from '../components/message-tables.ts';
import { progressTable, replayBanner, replayWarnings } from '../components/replay-progress.ts';
import { html, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { activeFilters, inboxFilterOf, pageIn } from '../queries/dead-messages.ts';
import type { Context, View } from './page.ts';

/** What a tab of the Messages page shows below the tabs. */
export type TabContent = Pick<View, 'tools' | 'body' | 'refresh'>;

export async function deadLetterView(context: Context, summary: InboxSummary | null): Promise<TabContent> {
  const { query, shown, now } = context;
  const filter = await inboxFilterOf(context);
  const { messages: letters, next } = await shown.messages().deadLetters(filter, pageIn(query));
  const none = next !== null ? noneSoFar : emptyStateFor(filter, summary);

  return {
    tools: tools(context, summary, letters.length > 0, ['groups', 'View as groups']),
    body: html`${replayBanner(summary, now)} ${deadLetterFilterForm(context, 'received', letters)}
      <div data-live="messages">${letters.length === 0 ? none : deadLetterTable(context, letters)}</div>
      ${messagePager(query, next)}`,
  };
}

export async function groupView(context: Context, summary: InboxSummary | null): Promise<TabContent> {
  const { shown, now } = context;
  const filter = await inboxFilterOf(context);
  const found = await shown.messages().groups(filter);

  return {
    tools: tools(context, summary, found.groups.length > 0, ['received', 'View as list']),
    body: html`${replayBanner(summary, now)} ${deadLetterFilterForm(context, 'groups', found.groups)}
      <div data-live="groups">
        ${found.groups.length === 0 ? emptyStateFor(filter, summary) : groupTable(context, found)}
      </div>`,
  };
}

/** A discard also takes started replays, which aren't listed. */
function tools(
  context: Context,
  summary: InboxSummary | null,
  hasLetters: boolean,
  other: readonly [view: string, label: string] | false,
): Html {
  const filters = activeFilters(context.query);
  const hasReplays = summary?.replays.some(({ consumer }) => consumer === (filters.consumer ?? consumer));

  return html`<div class="row" data-live="buttons">
    ${other && html`<a class="button" href="${linkTo({ page: 'messages', view: other[0], ...filters, group: null })}">${other[1]}</a>`}
    ${(hasLetters || hasReplays) && selectionLinks(context, filters, hasLetters)}
  </div>`; // prettier-ignore
}

export async function replayView(context: Context, summary: InboxSummary | null): Promise<TabContent> {
  const { shown, now } = context;
  if (summary === null || summary.areReplaysHidden) {
    const text =
      'The replays can’t be counted: the database is busy, or its role can’t read the inbox and its content.';
    return { body: html`<div data-live="progress">${notice({ kind: 'warn', text })}</div>` };
  }

  const { replays, waitingForDelivery } = summary;
  const messages = shown.messages();
  const started = await messages.started({ consumers: replays.map(each => each.consumer) }, 1000);
  const failed = await messages.groups({}, { only: group => group.failedAgain > 0 });
  const section = (heading: string, content: Content) => html`<section><h2 class="over">${heading}</h2>${content}</section>`; // prettier-ignore

  return {
    body: html`<div class="stack">
      <div class="stack" data-live="progress">
        ${replayWarnings(summary, now)}
        ${replays.length > 0 ? progressTable(replays) : waitingForDelivery.count === 0 && noneReplaying(summary)}
      </div>
      <div data-live="started">${started.length > 0 && section('Running or waiting for a retry', receiptTable(context, started))}</div>
      <div data-live="failed again">${failed.groups.length > 0 && section('Failed again', groupTable(context, failed))}</div>
    </div>`,
  }; // prettier-ignore
}

/** Not every replay that has failed again is marked, so this names what remains. */
function noneReplaying(summary: InboxSummary): Html {
  return empty({
    title: 'No unfinished replays of stored messages',
    text: html`${remainingText(summary)} Messages that aren’t stored wait for their redelivery under
      <a href="${linkTo({ page: 'messages', view: 'failing' })}">Failing</a>.`,
  });
}

function emptyStateFor(filter: InboxFilter, summary: InboxSummary | null): Html {
  if (Object.keys(filter).length === 0) {
    return noneReceived;
  }

  const keyNote = 'A key matches only dead letters that were stored with that key. A masked key matches nothing.';
  return empty({
    title: 'No matching dead letters',
    text: html`Filters match whole values. ${filter.keys && keyNote} ${summary && remainingText(summary)}`,
  });
}

function remainingText({ deadLetters: { count, isMore } }: InboxSummary): Content {
  const link = linkTo({ page: 'messages', view: 'groups' });
  return count > 0 && html`<a href="${link}">${numberText(count, isMore)} ${count === 1 && !isMore ? 'dead letter remains' : 'dead letters remain'}</a>.`; // prettier-ignore
}

const noneReceived = empty({
  title: 'No dead letters',
  text: 'Received messages appear here when their handler rejects them or exhausts its retries.',
});

const noneSoFar = empty({
  title: 'No matching dead letters on this page',
  text: 'The next page examines older ones.',
});
