import type { JobDetails, JobFamily, JobState } from '../../../index.ts';
import type { Access } from '../../access/access.ts';
import { deadParents } from '../../queries/dead-parents.ts';
import { html, type Content } from '../../html.ts';
import type { ActionName } from '../../access/rules.ts';

const labels = {
  retry: 'Retry',
  repair: 'Edit',
  'mark-succeeded': 'Mark as succeeded',
  cancel: 'Cancel',
  purge: 'Delete',
} as const satisfies Partial<Record<ActionName, string>>;

type JobAction = keyof typeof labels;
type Reasons = Readonly<Partial<Record<JobAction, string>>>;

const whileActive: Reasons = {
  retry: 'the job hasn’t finished',
  'mark-succeeded': 'the job hasn’t failed',
  purge: 'cancel the job first',
};
const whenFinished: Reasons = { cancel: 'the job has finished' };
const parentFirst = 'retry the parent job first';

const byState: Readonly<Record<JobState, Reasons>> = {
  awaiting: whileActive,
  queued: whileActive,
  running: { ...whileActive, repair: 'the job is running' },
  failed: whenFinished,
  interrupted: whenFinished,
  cancelled: { ...whenFinished, 'mark-succeeded': 'the job was cancelled' },
  succeeded: {
    ...whenFinished,
    retry: 'the job has succeeded; enqueue a new job to repeat the work',
    repair: 'the job won’t run again',
    'mark-succeeded': 'the job has already succeeded',
  },
};

/** The reason why each unavailable action doesn't apply to the job now. Actions without an entry are available. */
export function unavailableReasons(job: JobDetails, family: JobFamily): Reasons {
  const { state, cancelRequestedAt } = job;

  return {
    ...byState[state],
    ...(state === 'cancelled' && deadParents(job, family).length > 0 && { retry: parentFirst, repair: parentFirst }),
    ...(state === 'running' && cancelRequestedAt !== null && { cancel: 'cancellation was already requested' }),
  };
}

/** Explains why actions that the user is permitted to take are unavailable for this job. */
export function unavailableActions(access: Access, job: JobDetails, family: JobFamily): Content {
  const reasons = unavailableReasons(job, family);
  const unavailable = (Object.keys(labels) as JobAction[]).filter(action => action in reasons && access.mayDo(action));
  if (unavailable.length === 0) {
    return null;
  }

  return html`<details class="quiet unfit">
    <summary>Unavailable actions</summary>
    <ul class="bare">
      ${unavailable.map(action => html`<li><strong>${labels[action]}:</strong> ${reasons[action]}.</li>`)}
    </ul>
  </details>`;
}
