import { html, type Content, type Html } from '../html.ts';

export interface Notice {
  readonly kind: 'good' | 'bad' | 'warn' | 'plain';
  readonly text: Content;
}

/** A banner with an action's result or an error. */
export function notice({ kind, text }: Notice): Html {
  return html`<div class="notice ${kind}" role="${kind === 'bad' ? 'alert' : 'status'}">${text}</div>`;
}
