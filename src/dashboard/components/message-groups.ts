import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { activeFilters } from '../queries/dead-messages.ts';
import type { ShownGroup, ShownGroups } from '../../admin/operator/queries/incident.ts';
import { selectionLinks } from './dead-letter-filter.ts';
import { badge, table } from './elements.ts';
import { numberText } from '../../admin/operator/format.ts';
import { age, time } from './time.ts';

/** The groups of dead letters, and what they leave out. */
export function groupTable(context: Context, { groups, searchedTo, total }: ShownGroups): Html {
  const filtersOf = (group: ShownGroup) => ({ ...activeFilters(context.query), ...groupFilters(group) });
  const others = total.count - groups.reduce((sum, { count }) => sum + count, 0);
  // The scan stopped partway through that millisecond.
  const older = searchedTo && linkTo({ page: 'messages', view: 'groups', ...activeFilters(context.query), before: new Date(searchedTo.getTime() + 1).toISOString() }); // prettier-ignore

  return html`${table({
    caption: 'Groups of dead letters, largest first',
    rows: groups,
    columns: [
      { label: 'Error', kind: 'main', cell: group => html`<a class="cut message" href="${linkTo({ page: 'messages', view: 'received', ...filtersOf(group) })}">${patternText(group)}</a>
        <span class="sub">${untrustedText(group.name)} · for ${untrustedText(group.consumer)}</span>` },
      { label: 'Messages', kind: 'number', cell: ({ count }) => numberText(count, searchedTo !== null) },
      { label: 'Last failure', kind: 'small', cell: group => html`${age(group.last, context.now)} ${replayBadges(group)}` },
      { label: 'Actions', kind: 'actions', cell: group => html`<div class="row">${selectionLinks(context, filtersOf(group), group.replaying < group.count || searchedTo !== null)}</div>` },
    ],
  })}
  ${others > 0 && html`<p class="pager">${numberText(others)} more in ${numberText(total.groups - groups.length)} smaller groups. Filter by consumer or name to see them.</p>`}
  ${older && html`<p class="pager row"><span>Counted among the dead letters since ${time(searchedTo)}. A group’s buttons also take its older ones.</span> <a class="button" href="${older}">Group older ones</a></p>`}`; // prettier-ignore
}

/** The consumer and the name are part of the id. Their own parameters show them as filters. */
export function groupFilters({ id, consumer, name }: ShownGroup) {
  // A filter trims its value.
  const exact = (text: string) => (text === text.trim() ? text : undefined);
  return { consumer: exact(consumer), name: exact(name), group: id };
}

export function patternText({ pattern }: ShownGroup): Content {
  return pattern ? untrustedText(pattern) : 'No error message';
}

function replayBadges({ replaying, failedAgain }: ShownGroup): Content {
  return [
    replaying > 0 && html`<div>${badge(`${numberText(replaying)} queued for replay`, 'good')}</div>`,
    failedAgain > 0 && html`<div>${badge(`${numberText(failedAgain)} failed again`, 'bad')}</div>`,
  ];
}
