import { html, type Content } from '../html.ts';
import { invalidValue } from '../http/http-errors.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { defaultDepth, reachText } from '../../admin/operator/queries/messages.ts';
import { outgoingTable, receiptTable } from './message-tables.ts';
import { time } from './time.ts';

const maxResults = 200;
const depths = [1, 10, 100].map(factor => factor * defaultDepth);

/**
 * Searches messages, and renders the matches and how far it looked.
 *
 * @param text null for the failing receipts
 */
export async function messageResults(
  context: Context,
  text: string | null,
  limit = maxResults,
): Promise<{ readonly tables: Content; readonly reach: Content; readonly hasTimedOut: boolean }> {
  const { query, shown } = context;
  const depth = Number(query.get('depth') ?? defaultDepth);
  if (!depths.includes(depth)) {
    throw invalidValue('depth', query.get('depth')!, `Use one of: ${depths.join(', ')}.`);
  }

  const sought = text === null ? ({ by: 'failure' } as const) : ({ by: 'text', text } as const);
  const found = await shown.messages().find({ ...sought, depth, limit });
  const { receipts, outgoing, stoppedBy, searchedTo } = found;
  const link = (label: string, depth?: number) =>
    html`<a class="button" href="${linkTo({ page: 'messages', view: text === null ? 'failing' : null, text, depth })}">${label}</a>`; // prettier-ignore

  return {
    hasTimedOut: stoppedBy === 'timeout',
    tables: receipts.length + outgoing.length > 0 && html`<div class="stack">
      ${receipts.length > 0 && html`<section>${text !== null && html`<h2 class="over">Received messages</h2>`}${receiptTable(context, receipts)}</section>`}
      ${outgoing.length > 0 && html`<section><h2 class="over">Outgoing messages</h2>${outgoingTable(context, outgoing)}</section>`}
    </div>`,
    reach: stoppedBy && html`<p class="pager row">
      <span>${reachText(found, sought.by, depth)} ${stoppedBy === 'depth' && searchedTo && html`That goes back to ${time(searchedTo)}.`}</span>
      ${stoppedBy === 'depth' && (depths.includes(depth * 10) ? link('Search more messages', depth * 10) : 'The command line searches further with --depth.')}
      ${stoppedBy === 'limit' && (limit < maxResults ? link('Show more messages') : 'Search for one ID, key or error.')}
    </p>`,
  }; // prettier-ignore
}
