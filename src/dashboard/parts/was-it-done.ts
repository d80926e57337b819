import type { Access } from '../access.ts';
import { html, type Content } from '../html.ts';
import { actionButton } from './form.ts';

/** Asks whether an interrupted job's work was completed, which only an operator can determine. */
export function wasItDone(access: Access): Content {
  const yes = actionButton({ access, action: 'mark-succeeded', label: 'Yes, mark as succeeded' });
  const no = actionButton({ access, action: 'retry', label: 'No, retry' });

  return (yes ?? no) && html`<div class="question row"><strong>Was the work completed?</strong> ${yes} ${no}</div>`;
}
