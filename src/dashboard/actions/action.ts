import type { BoundedCount, JobKey } from '../../index.ts';
import type { Query } from '../links.ts';
import type { Context, View } from '../pages/page.ts';
import type { Notice } from '../components/elements.ts';

/** Handles a submitted form. The form's `action` field selects the action. */
export interface Action {
  /** @throws HttpError */
  run(context: Context, form: URLSearchParams): Promise<ActionResult | View>;
  readonly state: FormState;
  /** A field that Back renders with another text than the user has typed. Its text doesn't make the form a new one. */
  readonly rewrittenField?: string;
  /** Whether the form only shows a preview, unless it has `confirmed=yes`. */
  readonly hasPreview?: boolean;
  /** The notices for the page after the redirect, keyed by the part of `ActionResult.code` after the dot. */
  readonly notices: Readonly<Record<string, ResultNotice>>;
}

/**
 * The fields in which a form sends the state that its page has shown, so that `run()` can refuse a target that has changed
 * since. They are no part of a form's identity, because Back renders the page in the state that the first submission has left.
 */
export type FormState = { readonly fields: readonly [string, ...string[]] } | { readonly needsNoneBecause: string };

export const pauseState: FormState = {
  needsNoneBecause: 'Pause and Resume name the state that they want, lose nothing, and undo each other.',
};

/** Whether a form's field `seen` differs from the current state. Reads nothing if the form has no such field. */
export async function hasChanged(form: URLSearchParams, current: () => Promise<string>): Promise<boolean> {
  return form.has('seen') && form.get('seen') !== (await current());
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
  readonly dependents?: BoundedCount;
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
