import type { RunAgainResult } from '../../index.ts';
import { jobKeyFromUrl } from '../pages/page.ts';
import { jobResult, successNotice, warningNotice, type Action, type ResultNotice } from './action.ts';

/** Continues on the page of the copy, if there is one. */
export const runAgain: Action = {
  notices: {
    queued: successNotice('This copy of the job was enqueued.'),
    key_held: warningNotice(
      'No copy was made, because another job has the same unique or dedupe key. Wait until it has finished.',
    ),
    not_succeeded: warningNotice('No copy was made, because the job didn’t succeed. Retry it instead.'),
    parents_not_succeeded: warningNotice('No copy was made, because a parent job hasn’t succeeded.'),
    interrupted: warningNotice('No copy was made, because the job was interrupted. Retry it, or mark it as succeeded.'),
    recurring: warningNotice('No copy was made. Use “Run now” on the recurring job instead.'),
    not_finished: warningNotice('No copy was made, because the job hasn’t finished.'),
    not_found: warningNotice('The job no longer exists.'),
  } satisfies Record<Exclude<RunAgainResult['answer'], 'already_copied'>, ResultNotice>,
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const jobs = context.authorized.in(scope);
    const options = { force: form.get('force') === 'yes', actor: context.access.actor };
    const { answer, copy } = await jobs.runAgain(id, options);
    return { ...jobResult({ scope, id: copy?.id ?? id }, `run-again.${answer}`), target: `Job ${id}` };
  },
};
