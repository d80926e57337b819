import type { BoundedCount } from '../../index.ts';
import type { Query } from '../links.ts';
import type { Context, View } from '../pages/page.ts';
import type { Notice } from '../parts/notice.ts';

/** Handles a submitted form. The form's `action` field selects the action. */
export interface Action {
  /** @throws Refusal */
  run(context: Context, form: URLSearchParams): Promise<Done | View>;
  /** The notice to show afterwards, by result code. */
  readonly answers: Readonly<Record<string, Answer>>;
}

export interface Answer extends Notice {
  /** `{n}` and `{left}` are replaced with the counts in `Done`. */
  readonly text: string;
  /** Replaces `text` when `n` is 1. */
  readonly ofOne?: string;
}

/** A redirect to a page that shows the action's result. An action that renders a page itself returns a `View`. */
export interface Done {
  /** The redirect target. */
  readonly to: Query;
  /** `<action name>.<key in its answers>`. */
  readonly answer: string;
  readonly n?: number;
  readonly left?: BoundedCount;
}

/** The notice for an action that did what was requested. */
export function good(text: string): Answer {
  return { kind: 'good', text };
}

/** The notice for an action that did nothing, or less than requested. */
export function warn(text: string): Answer {
  return { kind: 'warn', text };
}
