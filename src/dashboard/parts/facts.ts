import { html, type Content, type Html } from '../html.ts';

/** A two-column list of names and values. Entries without a value are omitted. */
export function facts(list: ReadonlyArray<readonly [name: Content, value: Content]>): Html {
  const given = list.filter(([, value]) => value !== null && value !== undefined && value !== false && value !== '');
  return html`<dl class="facts">
    ${given.map(
      ([name, value]) =>
        html`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div>`,
    )}
  </dl>`;
}
