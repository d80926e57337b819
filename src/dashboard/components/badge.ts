import type { AttemptState, JobState } from '../../index.ts';
import { html, type Html } from '../html.ts';

/** A state's name with a small status marker. */
export function stateBadge(state: JobState | AttemptState): Html {
  return html`<span class="state ${state}">${state}</span>`;
}

/** A short label, such as `paused` or `repaired`. */
export function badge(text: string, kind: 'plain' | 'warn' | 'bad' | 'good' = 'plain'): Html {
  return html`<span class="badge ${kind}">${text}</span>`;
}
