import type { InboxSummary } from '../../core/internal-api/inbox-summary.ts';
import type { BoundedCount } from '../../index.ts';
import { html, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { replayCount } from '../../admin/operator/queries/incident.ts';
import { countText } from './tabs.ts';

type Tab = readonly [view: string, label: string, count?: BoundedCount | null];

/** @param current the view of the current tab; null for none */
export function messageTabs(current: string | null, inbox: InboxSummary | null): Html {
  const inboxTabs: Tab[] = [
    ['groups', 'Dead letters', inbox?.deadLetters],
    ['replays', 'Replays', inbox && replayCount(inbox)],
    ['failing', 'Failing', inbox?.failing],
  ];
  const outboxTabs: Tab[] = [
    ['stopped', 'Needs review'],
    ['waiting', 'Pending'],
    ['sent', 'Sent'],
    ['discarded', 'Discarded'],
  ];
  const isCurrent = (view: string) => view === current || (view === 'groups' && current === 'received');
  // Only the count is live: auto-refresh skips a region that has the focus.
  const nav = (label: string, tabs: readonly Tab[]) => html`<nav class="tabs" aria-label="${label}">
    <strong>${label}</strong>
    ${tabs.map(([view, text, count]) => html`<a href="${linkTo({ page: 'messages', view })}" ${isCurrent(view) && html`aria-current="page"`}>${text} <span data-live="count ${view}">${countBadge(count)}</span></a>`)}
  </nav>`; // prettier-ignore

  return html`<div class="tab-groups" ${current !== null && html`data-view="${current}"`}>
    ${nav('Inbox', inboxTabs)} ${nav('Outbox', outboxTabs)}
  </div>`;
}

function countBadge(found: BoundedCount | null | undefined): Content {
  return found && html`<span class="badge">${countText(found)}</span>`;
}

/** The overview's counts of received messages, each a link to its tab. Nothing while all are 0. */
export function inboxTiles(inbox: InboxSummary): Content {
  const tiles = [
    ['groups', 'Dead letters', inbox.deadLetters],
    ['replays', 'Unfinished replays', replayCount(inbox)],
    ['failing', 'Failing messages', inbox.failing],
  ] as const;

  return tiles.some(([, , { count }]) => count > 0) && html`<nav class="tiles card" aria-label="Received messages">
    ${tiles.map(([view, label, count]) => html`<a href="${linkTo({ page: 'messages', view })}"><span class="quiet">${label}</span> <strong>${countText(count)}</strong></a>`)}
  </nav>`; // prettier-ignore
}
