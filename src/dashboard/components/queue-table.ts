import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { isAtConcurrencyLimit, type QueueRow } from '../queries/queues.ts';
import { badge, table, type Column } from './elements.ts';
import { age } from './time.ts';
import { duration, numberText } from '../../admin/operator/format.ts';

/** The table of queues, with the numbers of due, running and scheduled jobs in each. */
export function queueTable(
  { now }: Pick<Context, 'now'>,
  rows: readonly QueueRow[],
  extraColumns: ReadonlyArray<Column<QueueRow>> = [],
): Html {
  return table({
    caption: 'Queues',
    rows,
    columns: [
      { label: 'Queue', kind: 'main', cell: ({ name }) => jobsLink(name, 'all', untrustedText(name)) },
      { label: 'Due now', kind: 'number', cell: ({ name, due, hasMoreDue }) => due > 0 && jobsLink(name, 'waiting', numberText(due, hasMoreDue)) },
      { label: 'Longest wait', kind: 'number', cell: ({ dueSince }) => dueSince && duration(Math.max(0, now.getTime() - dueSince.getTime())) },
      { label: 'Running', kind: 'number', cell: runningIn },
      { label: 'Due later', kind: 'number', cell: ({ scheduled, hasMoreScheduled }) => scheduled > 0 && numberText(scheduled, hasMoreScheduled) },
      { label: 'State', kind: 'wide', cell: row => stateOf(row, now) },
      ...extraColumns,
    ],
  }); // prettier-ignore
}

function jobsLink(queue: string, view: string, label: Content): Html {
  return html`<a href="${linkTo({ page: 'jobs', view, queue })}">${label}</a>`;
}

function runningIn({ name, running, settings }: QueueRow): Content {
  const limit = settings?.maxRunning ?? null;
  const count = running > 0 ? jobsLink(name, 'running', numberText(running)) : limit === null ? null : '0';

  return limit === null ? count : html`${count} of ${numberText(limit)}`;
}

function stateOf(row: QueueRow, now: Date): Content {
  const { settings, unserved } = row;
  if (settings?.isPaused === true) {
    return html`${badge('paused', 'warn')}
      <span class="quiet">Changed ${settings.changedBy !== null && html`by ${untrustedText(settings.changedBy)}, `}${age(settings.updatedAt, now)}</span>`; // prettier-ignore
  }

  if (unserved.length > 0) {
    return html`${badge('unhandled', 'warn')}
      <span class="quiet">no executor handles ${untrustedText(unserved[0]!)}${unserved.length > 1 && ` and ${unserved.length - 1} more`}</span>`; // prettier-ignore
  }

  return isAtConcurrencyLimit(row) && badge('at concurrency limit', 'warn');
}
