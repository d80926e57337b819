import { html, type Content, type Html } from '../html.ts';

export interface Empty {
  readonly title: string;
  readonly text: Content;
  /** A code sample that shows how to create the table's first entry, such as enqueuing a job. */
  readonly code?: string;
}

/** The empty state of a table: it explains what would appear there. */
export function empty({ title, text, code }: Empty): Html {
  return html` <div class="empty-state">
    <h2>${title}</h2>
    <p>${text}</p>
    ${code !== undefined && html`<pre><code>${code}</code></pre>`}
  </div>`;
}
