import { html, untrustedText, type Content } from '../html.ts';
import { linkWith } from '../links.ts';
import type { Context } from '../pages/page.ts';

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
