import { numberText } from '../../admin/operator/format.ts';
import { forgetStateCounts } from '../../admin/operator/queries/state-counts.ts';
import type { ActionName } from '../access/access.ts';
import type { Action, ActionResult, Outcome } from '../actions/action.ts';
import { actions } from '../actions/all-actions.ts';
import { notice, type Notice } from '../components/elements.ts';
import { age } from '../components/time.ts';
import { html, untrustedText, type Html } from '../html.ts';
import { linkTo, linkWith } from '../links.ts';
import type { CheckedOptions } from '../options.ts';
import type { Context, Redirect, View } from '../pages/page.ts';
import { correctionView } from './correction-view.ts';
import { errorView, isRejection } from './error-view.ts';
import { digestOf, FormSubmission, submissionId } from './form-submission.ts';
import { BadRequestError, ForbiddenError, InvalidFieldError } from './http-errors.ts';
import { isSameOrigin, readForm } from './request.ts';

const unchanged = 'Nothing was changed.';
const notApplied = 'The action was not applied, unless you had submitted this form before.';
const uncertain = 'The action may have been applied, in whole or in part.';

/** After this time, a repeat may be meant as a new action, so its notice says that it wasn't applied. */
const doubleClickMicros = 2e6;
/** The suffix of the parameter `told` after such a repeat. */
const lateRepeat = '_again';
/** Its suffix after a repeat with another text in the action's `rewrittenField`. */
const otherText = '_other';

/** Runs a form's action once, and answers each repeat with the first result. An error page says what was applied. */
export async function submitForm(
  context: Context,
  options: CheckedOptions,
  request: Request,
): Promise<Redirect | View> {
  const { access, query } = context;
  let effect: Html | string = unchanged;

  try {
    const { action, form } = await checkedForm(context, options, request);
    if (action.hasPreview && form.get('confirmed') !== 'yes') {
      return await action.run(context, form);
    }

    const told = submissionId(access, action, query, form);
    const digest = digestOf(access, action, form);
    const submission = submissionOf(context, options, told);
    const look = linkWith(query, { told, ...(query.get('page') === 'edit' && { page: 'job' }) });
    const mayBeApplied = html`${uncertain} <a href="${look}">Check the current state</a> before you repeat it.`;

    effect = notApplied;
    while (!(await submission.claim())) {
      effect = mayBeApplied;
      const first = await submission.awaitFirst();
      if (first?.outcome) {
        const isLate = context.now.getTime() * 1000 - first.at > doubleClickMicros;
        const suffix = first.digest !== digest ? otherText : isLate ? lateRepeat : '';
        return { to: { ...first.outcome.to, told: told + suffix } };
      }
      if (first !== null) {
        return unknownResultView(mayBeApplied);
      }
    }

    effect = mayBeApplied;
    const result = await action.run(context, form).catch(async (error: unknown) => {
      if (error instanceof InvalidFieldError) return correctionView(context, error, form);

      const isRejected = isRejection(error);
      effect = isRejected ? unchanged : effect;
      await isStored(isRejected ? submission.release() : submission.finish(null), options);
      throw error;
    });
    if (!('to' in result)) {
      await isStored(submission.release(), options);
      return result;
    }

    forgetStateCounts(options.jobs.admin);
    const outcome = outcomeOf(result);
    return (await isStored(submission.finish(outcome, digest), options))
      ? { to: { ...result.to, told } }
      : resultView(outcome);
  } catch (error) {
    return errorView(error, options, effect);
  }
}

/** @throws HttpError */
async function checkedForm({ access }: Context, { origins }: CheckedOptions, request: Request) {
  if (!isSameOrigin(request, origins)) {
    throw new ForbiddenError(
      'Cross-origin form submission rejected. If a proxy rewrites the `Host` header, add the public origin to the `origins` option.',
    );
  }

  const form = await readForm(request);
  const name = form.get('action') ?? '';
  if (!Object.hasOwn(actions, name)) {
    throw new BadRequestError('Unknown action.');
  }
  if (!access.mayDo(name as ActionName)) {
    throw new ForbiddenError();
  }
  const requestId = form.get('request');
  if (!requestId) {
    throw new BadRequestError('The form has no request ID, so its page is out of date. Go back, and reload it.');
  }
  // A preview keeps the id of the page that asked for it, so that it has the same one when Back submits it again.
  access.requestId = requestId;

  return { action: actions[name as ActionName] satisfies Action, form };
}

function submissionOf({ access }: Context, { jobs, clock }: CheckedOptions, id: string): FormSubmission {
  return new FormSubmission(jobs.admin.requests, clock, access.actor, id);
}

/** Logs a failed write of the record, which must not hide the action's own result. The claim then stays. */
async function isStored(write: Promise<void>, { logger }: CheckedOptions): Promise<boolean> {
  try {
    await write;
    return true;
  } catch (error) {
    logger.error({ event: 'dashboard_failed', error }, 'failed to store the result of a dashboard action');
    return false;
  }
}

function outcomeOf({ to, code, target, n = 0, left, dependents }: ActionResult): Outcome {
  const [name, key] = code.split('.') as [ActionName, string];
  const { kind, text, singular = text } = actions[name].notices[key]!;
  const filled = (n === 1 ? singular : text)
    .replace('{n}', numberText(n))
    .replace(
      '{dependents}',
      dependents?.count
        ? `, with ${numberText(dependents.count, dependents.isMore)} dependent job${dependents.count === 1 ? '' : 's'}`
        : '',
    )
    .replace('{left}', numberText(left?.count ?? 0, left?.isMore));

  return { to, kind, target, text: filled };
}

function unknownResultView(text: Html): View {
  return {
    title: 'Result unknown',
    status: 409,
    body: html`${notice({ kind: 'bad', text })}
      <p>This form was submitted before, and that request has failed or is still running. It was not repeated.</p>`,
  };
}

function resultView(outcome: Outcome): View {
  return {
    title: 'Result',
    body: html`${notice(noticeOf(outcome))}
      <p><a class="button" href="${linkTo(outcome.to)}">Continue</a></p>`,
  };
}

function noticeOf({ kind, target, text }: Outcome): Notice {
  return { kind, text: html`${target !== undefined && html`<strong>${untrustedText(`${target}:`)}</strong> `}${text}` };
}

/** The result of the submission that the URL names. It is read from the database, so a crafted link can't word it. */
export async function resultNoticeIn(context: Context, options: CheckedOptions): Promise<Notice | null> {
  const told = context.query.get('told') ?? '';
  const record = told === '' ? null : await submissionOf(context, options, told.split('_')[0]!).read();
  if (!record?.outcome) {
    return record && { kind: 'warn', text: uncertain };
  }

  const first = noticeOf(record.outcome);
  if (!told.endsWith(lateRepeat) && !told.endsWith(otherText)) {
    return first;
  }

  const when = age(new Date(record.at / 1000), context.now);
  if (told.endsWith(otherText)) {
    const text = html`What you just submitted was not saved, because this form was already submitted ${when}. To make
    another change, reload its page first.`;
    return { kind: 'bad', text };
  }

  return {
    kind: 'warn',
    text: html`This form was already submitted ${when}, and was not applied again. To repeat it, reload its page first.
    The result was: ${first.text}`,
  };
}
