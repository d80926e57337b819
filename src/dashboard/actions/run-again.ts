import { createHash } from 'node:crypto';
import type { RunAgainResult } from '../../index.ts';
import { newestCopyId } from '../components/job/copies.ts';
import { jobKeyFromUrl } from '../pages/page.ts';
import { jobResult, successNotice, warningNotice, type Action, type ResultNotice } from './action.ts';
import { changedNotice } from './job.ts';

/** Continues on the page of the copy, if there is one. */
export const runAgain: Action = {
  state: { fields: ['revision', 'newestCopy'] },
  notices: {
    changed: changedNotice,
    already_copied: warningNotice('No copy was made, because the job was run again after you opened it.'),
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
  } satisfies Record<RunAgainResult['answer'] | 'changed', ResultNotice>,
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const report = await context.shown.report({ scope, id }, { familyLimit: 1 });
    const newest = newestCopyId(report?.audit ?? []);
    if (report && form.has('revision') && form.get('revision') !== String(report.job.revision)) {
      return jobResult({ scope, id }, 'run-again.changed');
    }
    if (report && form.has('newestCopy') && form.get('newestCopy') !== newest) {
      return jobResult({ scope, id }, 'run-again.already_copied');
    }

    const jobs = context.authorized.in(scope);
    const copyId = sharedId(context.now, [scope, id, newest]);
    const options = { copyId, force: form.get('force') === 'yes', actor: context.access.actor };
    const { answer, copy } = await jobs.runAgain(id, options);
    return { ...jobResult({ scope, id: copy?.id ?? id }, `run-again.${answer}`), target: `Job ${id}` };
  },
};

/**
 * A UUIDv7 that requests for the same state share, so that two which pass the check together make one copy. It changes
 * each minute, because the state recurs once the audit trail is pruned, and an id must not.
 */
function sharedId(now: Date, state: readonly string[]): string {
  const minute = (now.getTime() - (now.getTime() % 60_000)).toString(16).padStart(12, '0');
  const hash = createHash('sha256').update(JSON.stringify(state)).digest('hex');

  return `${minute.slice(0, 8)}-${minute.slice(8)}-7000-8${hash.slice(0, 3)}-${hash.slice(3, 15)}`;
}
