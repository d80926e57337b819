import { actionForm, field } from '../components/form.ts';
import { html } from '../html.ts';
import type { Context, View } from '../pages/page.ts';
import type { InvalidFieldError } from './http-errors.ts';

/**
 * Asks again for a mistyped field, and keeps the others. It lists nothing, because a list without that filter would
 * offer bulk actions on more rows than the user meant.
 *
 * @param posted the submitted form. Without it, the field is a filter in the URL
 */
export function correctionView(
  { access, query }: Context,
  { input: name, label, message }: InvalidFieldError,
  posted?: URLSearchParams,
): View {
  const given = posted ?? query;
  const renewed = new Set([name, 'told', 'request', ...access.formFields.map(([each]) => each)]);
  const others = [...given].filter(([each]) => !renewed.has(each));
  const input = html`<input
    name="${name}"
    value="${given.get(name)}"
    aria-invalid="true"
    autocomplete="off"
    autofocus
  />`;
  const content = html`${others.map(([each, value]) => html`<input type="hidden" name="${each}" value="${value}" />`)}
    ${field({ label, error: message, input })}
    <p>
      <button class="button primary">${posted ? 'Submit' : 'Apply'}</button> ${posted && 'Nothing was changed yet.'}
    </p>`;

  return {
    title: 'Invalid request',
    status: 400,
    refresh: 0,
    body: posted ? actionForm({ access, className: 'stack', content }) : html`<form class="stack">${content}</form>`,
  };
}
