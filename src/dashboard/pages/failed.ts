import type { ShownGroup } from '../../admin/operator/shown/shown-to.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { periodStart, periods, scopeFields, scopeIn, subjectFilter, timeIn } from '../queries/job-list.ts';
import { linkTo, linkWith } from '../links.ts';
import { bulkLabels, type BulkName } from '../components/job/bulk-buttons.ts';
import { empty, table } from '../components/elements.ts';
import { numberText } from '../../admin/operator/format.ts';
import { groupText, linkToGroup } from '../components/job/dead-letter-group.ts';
import { chip } from '../components/job/job-filter.ts';
import { reasonText } from '../components/job/job-summary.ts';
import { scopeTabs } from '../components/tabs.ts';
import { age, time } from '../components/time.ts';
import type { Context, Page } from './page.ts';

const pageSize = 100;

/** Lists dead letters (failed and interrupted jobs), with one row per kind of error. */
export const failedPage: Page = {
  menu: 'Failed jobs',
  description: 'Dead letters, grouped by error',
  show: async context => {
    const scope = scopeIn(context);
    const subject = context.query.get('subject')?.trim() || null;
    const within = context.query.get('within');
    const finishedFrom = periodStart(within ?? undefined, context.now);
    const finishedBefore = timeIn(context, 'before');
    const skip = Math.max(0, Number.parseInt(context.query.get('skip') ?? '') || 0);
    const filter = {
      states: ['failed', 'interrupted'],
      ...subjectFilter(context.query),
      ...(finishedFrom && { finishedFrom }),
      ...(finishedBefore && { finishedBefore }),
    } as const;
    const options = { now: context.now, displayed: [skip, skip + pageSize] } as const;
    const { groups, searchedTo } = await context.shown.groups(scope, filter, options);
    const shown = groups.slice(skip, skip + pageSize);
    const smaller = groups.length - skip - pageSize;
    const isPartial = searchedTo !== null || finishedBefore !== undefined;

    return {
      title: 'Failed jobs',
      tools: html`<a
        class="button"
        href="${linkTo({ page: 'jobs', view: 'failed', ...scopeFields(scope), within, subject })}"
        >View as list</a
      >`,
      body: html`${scopeTabs(context, scope)} ${periodTabs(context)}
        ${subject !== null && html`<div class="row filters">${chip(context.query, 'subject')}</div>`}
        <div data-live="groups">
          ${groups.length > 0 ? tableOf(context, scope, shown, searchedTo !== null) : !isPartial && emptyState}
          ${smaller > 0 && html`<nav class="pager row" aria-label="Smaller groups"><a class="button" href="${linkWith(context.query, { skip: String(skip + pageSize) })}">Smaller groups (${numberText(smaller)})</a></nav>`}
          ${isPartial && pager(context, groups.length, searchedTo, finishedBefore)}
        </div>`, // prettier-ignore
    };
  },
};

function pager({ query }: Context, found: number, searchedTo: Date | null, before: Date | undefined): Html {
  // The search runs from newer to older finish times, and stopped partway through the millisecond `searchedTo`, so the
  // next page includes it again. If this whole page was within that millisecond, the next one starts before it, so that
  // paging advances.
  const next = searchedTo && new Date(Math.min(searchedTo.getTime() + 1, (before?.getTime() ?? Infinity) - 1));

  return html`<nav class="pager row" aria-label="Earlier jobs">
    <span>${found === 0 ? 'No failures found' : 'Counted'} among the jobs that finished ${searchedTo && html`since ${time(searchedTo)}`}
      ${searchedTo && before && 'and'} ${before && html`before ${time(before)}`}</span>
    ${next && html`<a class="button" href="${linkWith(query, { before: next.toISOString(), since: null, skip: null })}">Search further</a>`}
  </nav>`; // prettier-ignore
}

function periodTabs({ query }: Context): Html {
  const choices = [
    [null, 'All time'] as const,
    ...Object.entries(periods).map(([name, { label }]) => [name, label] as const),
  ];

  return html`<nav class="tabs" aria-label="Time range">
    ${choices.map(([within, label]) => html`<a href="${linkWith(query, { within, before: null, skip: null, told: null })}" ${within === query.get('within') && html`aria-current="page"`}>${label}</a>`)}
  </nav>`; // prettier-ignore
}

function tableOf(context: Context, scope: string | null, groups: readonly ShownGroup[], isMore: boolean): Html {
  return table({
    caption: 'Groups of failed jobs, largest first',
    rows: groups,
    columns: [
      { label: 'Error', kind: 'main', cell: group => html`<a href="${linkToGroup(group, scope, context.query.get('within'), context.query.get('subject'))}">${groupText(group)}</a>
        <span class="sub">${untrustedText(`${group.name}@${group.version}`)}${group.pattern !== null && html` · ${reasonText(group.reason)}`}</span>` },
      { label: 'Jobs', kind: 'number', cell: ({ count }) => numberText(count, isMore) },
      { label: 'Last failure', kind: 'small', cell: ({ last }) => age(last, context.now) },
      { label: 'Actions', kind: 'actions', cell: group => html`<div class="row">${buttonsFor(context, scope, group)}</div>` },
    ],
  }); // prettier-ignore
}

/** The buttons link to the preview page of the bulk action. */
function buttonsFor({ access, query }: Context, scope: string | null, { id, state }: ShownGroup): Content {
  const possible: readonly BulkName[] = ['bulk-retry', 'bulk-purge'];

  return possible
    .filter(action => access.mayDo(action))
    .map(action => {
      const href = linkTo({
        page: 'bulk',
        do: action,
        view: state,
        ...scopeFields(scope),
        group: id,
        within: query.get('within'),
        subject: query.get('subject'),
      });
      return html`<a class="button" href="${href}">${bulkLabels[action]('all')}…</a>`;
    });
}

const emptyState = empty({
  title: 'No failed jobs',
  text: 'Jobs whose last attempt failed or was interrupted appear here, grouped by error.',
});
