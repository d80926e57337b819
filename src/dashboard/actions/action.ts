import type { BoundedCount } from '../../index.ts';
import type { Query } from '../links.ts';
import type { Context, View } from '../pages/page.ts';
import type { Notice } from '../components/elements.ts';

/** Handles a submitted form. The form's `action` field selects the action. */
export interface Action {
  /** @throws HttpError */
  run(context: Context, form: URLSearchParams): Promise<ActionResult | View>;
  /** The notices for the page after the redirect, keyed by the part of `ActionResult.code` after the dot. */
  readonly notices: Readonly<Record<string, ResultNotice>>;
}

export interface ResultNotice extends Notice {
  /** `{n}` and `{left}` are replaced with the counts in `ActionResult`. */
  readonly text: string;
  /** Replaces `text` when `n` is 1. */
  readonly singular?: string;
}

/** A redirect to a page that shows the action's result. An action that renders a page itself returns a `View`. */
export interface ActionResult {
  /** The redirect target. */
  readonly to: Query;
  /** Selects the notice to show: `<action name>.<key in Action.notices>`, such as `cancel.requested`. */
  readonly code: string;
  readonly n?: number;
  readonly left?: BoundedCount;
}

/** The notice for an action that did what was requested. */
export function successNotice(text: string): ResultNotice {
  return { kind: 'good', text };
}

/** The notice for an action that did nothing, or less than requested. */
export function warningNotice(text: string): ResultNotice {
  return { kind: 'warn', text };
}
