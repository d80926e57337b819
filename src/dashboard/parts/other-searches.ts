import { html, shown, type Content } from '../html.ts';
import { linkWith } from '../links.ts';

/** Suggests other searches when nothing matched: `77` for `Order #77`, or a definition name without its version. */
export function otherSearches(query: URLSearchParams): Content {
  const text = query.get('text')?.trim() ?? '';
  const name = query.get('name')?.trim() ?? '';
  const texts = new Set([/\d+/.exec(text)?.[0] ?? text, text.toLowerCase(), text.toUpperCase()]);
  const link = (field: string, value: string) =>
    html` <a class="chip" href="${linkWith(query, { [field]: value, cursor: null, told: null })}">${shown(value)}</a>`;
  const links = [
    ...[...texts].filter(other => other !== text).map(other => link('text', other)),
    ...(name.lastIndexOf('@') > 0 ? [link('name', name.slice(0, name.lastIndexOf('@')))] : []),
  ];

  return links.length > 0 && html`<p class="row pager">The search matches exactly what you typed. Try ${links}</p>`;
}
