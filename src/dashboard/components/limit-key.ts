import { isMasked } from '../../admin/operator/shown/shown-to.ts';
import type { Access } from '../access/access.ts';
import { html, untrustedText, type Html } from '../html.ts';
import { linkTo } from '../links.ts';

/** A limit key, linked to its settings if the user may open them and no part of it is masked. */
export function limitKey(key: string, access: Access): Html {
  const text = untrustedText(collapsedSpace.test(key) ? JSON.stringify(key) : key);

  return !isMasked(key) && access.mayOpen('limits')
    ? html`<a class="id" href="${linkTo({ page: 'limits', key })}">${text}</a>`
    : html`<span class="id">${text}</span>`;
}

/** White space that a browser doesn't display, so that different keys would look the same without quotes. */
const collapsedSpace = /^\s|\s$|\s\s|[\t\n\r]/;
