import type { Access } from '../access/access.ts';
import { html, untrustedText, type Html } from '../html.ts';
import { linkTo } from '../links.ts';

/**
 * A limit key, linked to its settings if the user may open them.
 *
 * @param redact a key that this changes gets no link, because the URL would reveal it
 */
export function limitKey(key: string, access: Access, redact = (text: string) => text): Html {
  const shown = redact(key);
  const text = untrustedText(collapsedSpace.test(shown) ? JSON.stringify(shown) : shown);

  return shown === key && access.mayOpen('limits')
    ? html`<a class="id" href="${linkTo({ page: 'limits', key })}">${text}</a>`
    : html`<span class="id">${text}</span>`;
}

/** White space that a browser doesn't display, so that different keys would look the same without quotes. */
const collapsedSpace = /^\s|\s$|\s\s|[\t\n\r]/;
