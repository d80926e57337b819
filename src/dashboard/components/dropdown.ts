import { html, type Content, type Html } from '../html.ts';

/** A dropdown button that opens a small form. It works without JavaScript. */
export function dropdown(label: Content, kind: 'primary' | 'danger' | 'plain', content: Content): Html {
  return html`<details class="drop" name="drop">
    <summary class="button ${kind}">${label}</summary>
    <div class="panel">${content}</div>
  </details>`;
}
