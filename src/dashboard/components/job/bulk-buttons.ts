import { html, type Content, type Html } from '../../html.ts';
import { listFields, type JobList, type JobViewName } from '../../queries/job-list.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import type { ActionName } from '../../access/access.ts';
import { actionForm } from '../form.ts';

export type BulkName = Extract<ActionName, `bulk-${string}`>;

/** The button labels of the bulk actions, such as `Retry 20 jobs`. */
export const bulkLabels: Readonly<Record<BulkName, (jobs: string) => string>> = {
  'bulk-retry': jobs => `Retry ${jobs}`,
  'bulk-cancel': jobs => `Cancel ${jobs}`,
  'bulk-purge': jobs => `Delete ${jobs}`,
};

/** The bulk actions that each view (tab) of the job list offers for the whole list. */
const actionsByView: Readonly<Record<JobViewName, readonly BulkName[]>> = {
  all: [],
  waiting: ['bulk-cancel'],
  scheduled: ['bulk-cancel'],
  retrying: ['bulk-cancel'],
  signals: [],
  running: ['bulk-cancel'],
  awaiting: ['bulk-cancel'],
  succeeded: ['bulk-purge'],
  failed: ['bulk-retry', 'bulk-purge'],
  interrupted: ['bulk-retry', 'bulk-purge'],
  cancelled: ['bulk-retry', 'bulk-purge'],
};

/** Wraps the rows and their checkboxes in a form. The buttons appear once a row is selected. */
export function selectionButtons({ access }: Context, { name }: JobList, rows: Html): Html {
  const possible: readonly BulkName[] =
    name === 'all' ? ['bulk-retry', 'bulk-cancel', 'bulk-purge'] : actionsByView[name];
  const permitted = possible.filter(action => access.mayDo(action));
  if (permitted.length === 0) {
    return html`<div class="no-pick">${rows}</div>`;
  }

  const buttons = permitted.map(
    action => html`<button class="button" name="action" value="${action}">${bulkLabels[action]('selected')}…</button>`,
  );
  return actionForm({
    access,
    className: 'selection',
    content: html`${rows}
      <div class="selected row" role="group" aria-label="Actions for the selected jobs">
        <span data-count>Bulk actions:</span> ${buttons}
      </div>`,
  });
}

/** Links to the bulk actions on the whole list, including the jobs on other pages. */
export function wholeListLinks({ access, query }: Context, { name, scope, filter }: JobList): Content {
  const listParams = Object.fromEntries(listFields.map(field => [field, query.get(field)]));
  // The API deletes succeeded jobs only one scope (such as a tenant) at a time, so the list must be filtered by one.
  const possible = actionsByView[name].filter(
    action => name !== 'succeeded' || (action === 'bulk-purge' && scope !== null),
  );

  return possible
    .filter(action => access.mayDo(action))
    .map(action => {
      const href = linkTo({ ...listParams, page: 'bulk', do: action, match: filter.text && 'displayed' });
      return html`<a class="button" href="${href}">${bulkLabels[action]('all')}…</a>`;
    });
}
