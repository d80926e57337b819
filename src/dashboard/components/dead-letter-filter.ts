import type { DeadLetteredMessage } from '../../index.ts';
import { html, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { activeFilters, deadLetterFields, type DeadLetterField } from '../queries/dead-letters.ts';
import { field, filterChip, filterInput, inputWithSuggestions } from './form.ts';

export const filterLabels: Readonly<Record<DeadLetterField, string>> = {
  consumer: 'Consumer',
  name: 'Message name',
  key: 'Key',
  since: 'Failed since',
};

/** The filter form of the dead letters, and the active filters. */
export function deadLetterFilterForm({ query, authorized }: Context, listed: readonly DeadLetteredMessage[]): Html {
  const active = activeFilters(query);
  const suggested = (name: 'consumer' | 'name') =>
    field({ label: filterLabels[name], input: inputWithSuggestions(name, query, listed.map(letter => letter[name])) }); // prettier-ignore
  const hinted = (name: 'key' | 'since', hint: string) =>
    authorized.hasKeptDeadLetters() && field({ label: filterLabels[name], hint, input: filterInput(name, query) });

  return html`<div class="row filters">
    <details class="drop">
      <summary class="button">Filter</summary>
      <form class="panel stack">
        <input type="hidden" name="page" value="messages" />
        <input type="hidden" name="view" value="received" />
        ${suggested('consumer')} ${suggested('name')}
        ${hinted('key', 'The whole key, such as order:42. Finds only dead letters that were stored with it')}
        ${hinted('since', 'For example 30m, 2h or 2026-12-24T14:00Z')}
        <button class="button primary">Apply</button>
      </form>
    </details>
    ${deadLetterFields.map(name => active[name] && filterChip(query, name, filterLabels[name], active[name]))}
  </div>`;
}

export const selectionVerbs = { 'replay-all-dead-letters': 'Replay', 'discard-all-dead-letters': 'Discard' } as const;
export type SelectionAction = keyof typeof selectionVerbs;

/** Links to the previews of the actions on all matching dead letters, including those on other pages. */
export function selectionLinks({ query, access, authorized }: Context): Content {
  const permitted = (Object.keys(selectionVerbs) as SelectionAction[]).filter(action => access.mayDo(action));

  return (authorized.hasKeptDeadLetters() ? permitted : []).map(action => {
    const href = linkTo({ page: 'bulk-messages', do: action, ...activeFilters(query) });
    return html`<a class="button" href="${href}">${selectionVerbs[action]} all…</a>`;
  });
}
