import type { Access, ActionName } from '../access/access.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { formVersion } from '../http/request.ts';
import { linkWith } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { typedTime } from '../typed-times.ts';
import { time } from './time.ts';

interface ActionForm {
  readonly access: Access;
  /** Omit it if the form's submit buttons supply the action. */
  readonly action?: ActionName;
  /** Hidden fields. */
  readonly fields?: Readonly<Record<string, string | number | null | undefined>>;
  readonly content: Content;
  readonly className?: string;
  /** The page to post to. @default the current one */
  readonly href?: string;
  /** For controls outside the form that belong to it. */
  readonly id?: string;
}

/** A form that posts an action. Autocomplete is off, or Back would fill the form of a new situation with old values. */
export function actionForm({ access, action, fields = {}, content, className, href, id }: ActionForm): Html {
  // The browser script identifies a form by the fields before `request`, because a CSRF token may differ each time.
  const own = Object.entries({ action, ...fields, request: access.requestId });
  const hidden = [['action', formVersion], ...own, ...access.formFields];
  const attributes = [id !== undefined && html`id="${id}"`, href !== undefined && html` action="${href}"`];
  return html` <form method="post" class="${className}" autocomplete="off" ${attributes}>
    ${hidden.map(([name, value]) => value != null && html`<input type="hidden" name="${name}" value="${value}" />`)}
    ${content}
  </form>`;
}

interface ButtonForm extends Omit<ActionForm, 'content' | 'action'> {
  readonly action: ActionName;
  readonly label: string;
  readonly kind?: 'primary' | 'danger' | 'plain';
}

/** A form with a single button, or null if the user lacks permission for its action. */
export function actionButton({ label, kind = 'plain', ...form }: ButtonForm): Html | null {
  if (!form.access.mayDo(form.action)) {
    return null;
  }

  return actionForm({
    ...form,
    content: html`<button class="button ${kind}">${label}</button>`,
  });
}

/** A labelled form field. Screen readers announce `hint` and `error` with it. */
export function field({
  label,
  hint,
  error,
  input,
}: {
  label: string;
  hint?: Content;
  error?: Content;
  input: Content;
}): Html {
  return html` <label class="field${error !== undefined && ' wrong'}">
    <span class="label">${label}</span>
    ${input} ${error !== undefined && html`<span class="error">${error}</span>`}
    ${hint !== undefined && html`<span class="hint">${hint}</span>`}
  </label>`;
}

/** An input that shows the query parameter of its name. */
export function filterInput(name: string, query: URLSearchParams, attributes?: Html): Html {
  return html`<input name="${name}" value="${query.get(name)}" maxlength="1000" autocomplete="off" ${attributes} />`;
}

/** Names the zone of the times typed into a filter form. The browser script sets it to the zone that the page shows. */
export const zoneField = html`<input type="hidden" name="zone" value="UTC" />`;

/** A free-text input with suggestions. Listing every possible value would require reading every row. */
export function inputWithSuggestions(name: string, query: URLSearchParams, known: readonly string[]): Html {
  const choices = [...new Set(known)].sort().map(value => html`<option value="${value}"></option>`);
  return html`${filterInput(name, query, html`list="known-${name}"`)}
    <datalist id="known-${name}">${choices}</datalist>`;
}

/** An active filter, as a link that removes it. */
export function filterChip(query: URLSearchParams, name: string, label: string, text: string): Html {
  return chipOf(query, name, label, untrustedText(text));
}

/** An active time filter, which shows how its text was read. */
export function timeChip(context: Context, name: string, label: string): Html {
  return chipOf(context.query, name, label, filterTime(context, name));
}

/** The time in a query parameter. A duration is shown as one, because its instant moves with every refresh. */
export function filterTime(context: Context, name: string): Html {
  const { at, duration } = typedTime(context, context.query.get(name)!);
  return duration === undefined ? time(at) : html`${untrustedText(duration)} ago`;
}

function chipOf(query: URLSearchParams, name: string, label: string, value: Content): Html {
  const href = linkWith(query, { [name]: null, cursor: null, told: null });

  return html`<a class="chip" href="${href}" title="Remove this filter"
    ><span class="quiet">${label}</span> ${value} <span aria-hidden="true">✕</span></a
  >`;
}
