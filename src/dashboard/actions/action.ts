import type { BoundedCount, JobKey } from '../../index.ts';
import type { Query } from '../links.ts';
import type { Context, View } from '../pages/page.ts';
import type { Notice } from '../components/elements.ts';

/** Handles a submitted form. The form's `action` field selects the action. */
export interface Action {
  /** @throws HttpError */
  run(context: Context, form: URLSearchParams): Promise<ActionResult | View>;
  /** Whether the form only shows a preview, unless it has `confirmed=yes`. */
  readonly hasPreview?: boolean;
  /** The notices for the page after the redirect, keyed by the part of `ActionResult.code` after the dot. */
  readonly notices: Readonly<Record<string, ResultNotice>>;
}

export interface ResultNotice extends Notice {
  /** `{n}`, `{left}` and `{dependents}` are replaced with the counts in `ActionResult`. */
  readonly text: string;
  /** Replaces `text` when `n` is 1. */
  readonly singular?: string;
}

/** A redirect to a page that shows the action's result. An action that returns a `View` must have changed nothing. */
export interface ActionResult {
  /** The redirect target. */
  readonly to: Query;
  /** Selects the notice to show: `<action name>.<key in Action.notices>`, such as `cancel.requested`. */
  readonly code: string;
  /** What the action applied to, such as `Queue mail`. Omit it if the notice has a count. */
  readonly target?: string;
  readonly n?: number;
  readonly left?: BoundedCount;
  /** How many further jobs were requeued because their parents were. */
  readonly dependents?: number;
}

/** An `ActionResult` as it is stored: with its text, because another release may show it. */
export interface Outcome extends Pick<ActionResult, 'to' | 'target'>, Pick<ResultNotice, 'kind' | 'text'> {}

/** The result of an action on one job, which is shown on that job's page. */
export function jobResult({ scope, id }: JobKey, code: string): ActionResult {
  return { to: { page: 'job', scope, id }, code, target: `Job ${id}` };
}

/** The notice for an action that did what was requested. */
export function successNotice(text: string): ResultNotice {
  return { kind: 'good', text };
}

/** The notice for an action that did nothing, or less than requested. */
export function warningNotice(text: string): ResultNotice {
  return { kind: 'warn', text };
}
