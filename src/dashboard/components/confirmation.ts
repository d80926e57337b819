import type { Access, ActionName } from '../access/access.ts';
import { html, type Content, type Html } from '../html.ts';
import { BadRequestError, ForbiddenError } from '../http/http-errors.ts';
import type { Context } from '../pages/page.ts';
import { actionForm, field } from './form.ts';

/** The action in the URL of a preview, which needs the same permission. @throws HttpError */
export function previewedAction<A extends ActionName>(
  { query, access }: Context,
  known: Readonly<Record<A, unknown>>,
): A {
  const action = (query.get('do') ?? '') as A;
  if (!Object.hasOwn(known, action)) {
    throw new BadRequestError('Unknown action.');
  }
  if (!access.mayDo(action)) {
    throw new ForbiddenError();
  }

  return action;
}

/** Above this count, the user must type it to confirm. */
const typedConfirmationThreshold = 100;

interface Confirmation {
  readonly access: Access;
  readonly action: ActionName;
  readonly count: number;
  /** Whether `count` is only a lower bound. */
  readonly isMore: boolean;
  /** Whether the action deletes data, so that the user must type any count. */
  readonly isPermanent: boolean;
  readonly fields: Readonly<Record<string, string | null | undefined>>;
  readonly inputs?: Content;
  readonly buttons: Content;
}

/** The form below the preview of a bulk action. Its field `most` is the count that the action must not exceed. */
export function confirmationForm({ count, isMore, isPermanent, fields, inputs, buttons, ...form }: Confirmation): Html {
  const requiresTypedCount = isPermanent || count > typedConfirmationThreshold;

  return actionForm({
    ...form,
    className: 'card stack',
    fields: { ...fields, most: isMore ? null : count, count: requiresTypedCount ? count : null, confirmed: 'yes' },
    content: html`${requiresTypedCount && field({ label: `To confirm, type the number ${count}`, input: html`<input name="typed" inputmode="numeric" autocomplete="off" required pattern="\\s*${count}\\s*" />` })}
      ${inputs} <div class="row">${buttons}</div>`,
  }); // prettier-ignore
}

export const mistypedText = 'The number you typed doesn’t match. Nothing was changed.';

export function isMistyped(form: URLSearchParams): boolean {
  return form.has('count') && form.get('typed')?.trim() !== form.get('count');
}
