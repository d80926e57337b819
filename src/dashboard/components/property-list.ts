import { html, type Content, type Html } from '../html.ts';

/** A two-column list of names and values. Entries without a value are omitted. */
export function propertyList(list: ReadonlyArray<readonly [name: Content, value: Content]>): Html {
  const entries = list.filter(([, value]) => value !== null && value !== undefined && value !== false && value !== '');
  return html`<dl class="facts">
    ${entries.map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;
}
