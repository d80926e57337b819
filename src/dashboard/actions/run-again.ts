import type { RunAgainResult } from '../../index.ts';
import { BadRequestError } from '../http/http-errors.ts';
import { jobKeyFromUrl } from '../pages/page.ts';
import { successNotice, warningNotice, type Action, type ResultNotice } from './action.ts';

const randomUuid = /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[\da-f]{4}-[\da-f]{12}$/;

/** Continues on the page of the copy, if there is one. */
export const runAgain: Action = {
  notices: {
    queued: successNotice('This copy of the job was enqueued.'),
    already_copied: successNotice('This copy of the job was enqueued. The repeated request made no second copy.'),
    key_held: warningNotice(
      'No copy was made, because another job has the same unique or dedupe key. Wait until it has finished.',
    ),
    not_succeeded: warningNotice('No copy was made, because the job didn’t succeed. Retry it instead.'),
    parents_not_succeeded: warningNotice('No copy was made, because a parent job hasn’t succeeded.'),
    interrupted: warningNotice('No copy was made, because the job was interrupted. Retry it, or mark it as succeeded.'),
    recurring: warningNotice('No copy was made. Use “Run now” on the recurring job instead.'),
    not_finished: warningNotice('No copy was made, because the job hasn’t finished.'),
    not_found: warningNotice('The job no longer exists.'),
  } satisfies Record<RunAgainResult['answer'], ResultNotice>,
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const jobs = context.authorized.in(scope);
    const copyId = form.get('copy') ?? '';
    // Any other id could be one that the application submits later, such as `order-2:receipt`.
    if (!randomUuid.test(copyId)) {
      throw new BadRequestError('The form has no valid ID for the copy. Use “Run again” on the job’s page.');
    }

    const options = { copyId, force: form.get('force') === 'yes', actor: context.access.actor };
    const { answer, copy } = await jobs.runAgain(id, options);
    return { to: { page: 'job', scope, id: copy?.id ?? id }, code: `run-again.${answer}` };
  },
};
