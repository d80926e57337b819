import { jobStates, type BoundedCount, type StateCounts } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo, linkWith } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { firstPageParams, jobViews, type JobViewName } from '../queries/job-list.ts';
import { numberText } from '../../admin/operator/format.ts';

const viewNames = Object.keys(jobViews) as JobViewName[];

/** The tabs of the job list. @param counts null to show none */
export function stateTabs(query: URLSearchParams, current: JobViewName, counts: StateCounts | null): Html {
  const tabs = viewNames.map(name => {
    const href = linkWith(query, { page: 'jobs', view: name, reason: null, group: null, ...firstPageParams });
    // Only the count is live: auto-refresh skips a region that has the focus.
    return html`<a href="${href}" ${name === current && html`aria-current="page"`}
      >${jobViews[name].label}
      <span class="count" data-live="count ${name}"
        >${counts !== null && name !== 'signals' && countText(countIn(name, counts))}</span
      ></a
    >`;
  });

  return html`<nav class="tabs counted" aria-label="States">${tabs}</nav>`;
}

/** The overview's counts, each a link to its tab. */
export function stateTiles(counts: StateCounts): Html {
  const tiles = viewNames
    .filter(name => name !== 'all' && name !== 'signals')
    .map(name => {
      return html`<a href="${linkTo({ page: 'jobs', view: name })}"
        ><span class="quiet">${jobViews[name].label}</span>
        <strong data-live="count ${name}">${countText(countIn(name, counts))}</strong></a
      >`;
    });

  return html`<nav class="tiles card" aria-label="Jobs by state">${tiles}</nav>`;
}

/** Counting the jobs that wait for a signal would read the steps of all scheduled jobs. */
function countIn(view: Exclude<JobViewName, 'signals'>, counts: StateCounts): BoundedCount {
  if (view !== 'all') {
    return counts[view === 'waiting' ? 'queued' : view];
  }

  const parts = jobStates.map(state => counts[state]);
  return { count: parts.reduce((sum, { count }) => sum + count, 0), isMore: parts.some(({ isMore }) => isMore) };
}

export function countText({ count, isMore }: BoundedCount): Content {
  if (isMore && count === 0) {
    return html`<span title="Counting stopped before it found any, so there may be some">?</span>`;
  }

  return isMore
    ? html`<span title="Counting stopped early, so there may be more">${numberText(count, true)}</span>`
    : numberText(count);
}

/** Tabs for a user who may see several scopes (such as tenants), but not all. Pages then show one scope at a time. */
export function scopeTabs({ access: { scopes }, query }: Context, current: string | null): Content {
  return (
    scopes !== 'all' &&
    scopes.length > 1 &&
    html`<nav class="tabs" aria-label="Scopes">
      ${scopes.map(scope => html`<a href="${linkWith(query, { scope, cursor: null, told: null })}" ${scope === current && html`aria-current="page"`}>${scope === '' ? 'No scope' : untrustedText(scope)}</a>`)}
    </nav>` // prettier-ignore
  );
}
