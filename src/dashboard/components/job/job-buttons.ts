import type { JobDetails, JobFamily } from '../../../index.ts';
import { deadParents } from '../../queries/dead-parents.ts';
import { html, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { dropdown } from '../dropdown.ts';
import { actionButton, actionForm, field } from '../form.ts';
import { unavailableReasons } from './unavailable-actions.ts';

/** The action buttons that the job's state and the user's permissions allow. */
export function jobButtons({ access, now }: Context, job: JobDetails, family: JobFamily): Content {
  const { scope, id, state, nextRunAt } = job;
  const reasons = unavailableReasons(job, family);
  const isOffered = (action: keyof typeof reasons) => access.mayDo(action) && !(action in reasons);
  // For an interrupted job, `completionPrompt()` in `pages/job.ts` renders the retry and mark-as-succeeded buttons
  // instead.
  const hasCompletionPrompt = state === 'interrupted';
  const [parent] = state === 'cancelled' ? deadParents(job, family) : [];
  const edit = html`<a class="button" href="${linkTo({ page: 'edit', scope, id })}">Edit…</a>`;

  return [
    state === 'queued' &&
      nextRunAt > now &&
      actionButton({ access, action: 'run-now', label: 'Run now', kind: 'primary' }),
    isOffered('retry') && !hasCompletionPrompt && retryForm(access, job, family),
    parent !== undefined &&
      html`<a class="button primary" href="${linkTo({ page: 'job', scope, id: parent.id })}">View parent job</a>`,
    isOffered('repair') && edit,
    isOffered('mark-succeeded') && !hasCompletionPrompt && markSucceededForm(access),
    isOffered('cancel') && cancelForm(access, state),
    isOffered('purge') && purgeForm(access),
  ];
}

/** The retry button, with options where they apply: include dependent jobs, or use only the remaining attempts. */
function retryForm(access: Context['access'], job: JobDetails, { jobs }: JobFamily): Content {
  const children = jobs.filter(
    ({ id, failureReason }) => id !== job.id && failureReason === 'cancelled_by_parent',
  ).length;
  const left = job.state === 'failed' ? job.attemptLimit - job.attemptCount : 0;
  if (children === 0 && left <= 0) {
    return actionButton({ access, action: 'retry', label: 'Retry', kind: 'primary' });
  }

  const others = children === 1 ? 'dependent job that was' : `${children} dependent jobs that were`;
  return dropdown(
    'Retry…',
    'primary',
    actionForm({
      access,
      action: 'retry',
      className: 'stack',
      content: html` ${children > 0 && checkbox('children', 'yes', `Include the ${others} cancelled as a result`, true)}
        ${left > 0 && checkbox('budget', 'rest', `Use only the ${left} remaining ${left === 1 ? 'attempt' : 'attempts'}`)}
        <button class="button primary">Retry</button>`,
    }),
  );
}

function checkbox(name: string, value: string, label: string, isChecked = false): Html {
  const checked = isChecked && html`checked`;
  return html`<label class="check"
    ><input type="checkbox" name="${name}" value="${value}" ${checked} /> ${label}</label
  >`;
}

function markSucceededForm(access: Context['access']): Html {
  return dropdown(
    'Mark as succeeded…',
    'plain',
    actionForm({
      access,
      action: 'mark-succeeded',
      className: 'stack',
      content: html`<p>Do this only if you have verified that the work was completed. The job can never run again.</p>
        <button class="button danger">Mark as succeeded</button>`,
    }),
  );
}

function cancelForm(access: Context['access'], state: JobDetails['state']): Html {
  return dropdown(
    'Cancel…',
    'plain',
    actionForm({
      access,
      action: 'cancel',
      className: 'stack',
      content: html` <p>
          ${state === 'running' ? 'The job stops when its handler reacts to the abort signal.' : 'The job won’t start. Its dependent jobs are cancelled too.'}
        </p>
        ${field({ label: 'Reason', hint: 'Optional. Stored with the job', input: html`<input name="reason" maxlength="250" autocomplete="off" />` })}
        <button class="button danger">Cancel job</button>`,
    }),
  );
}

function purgeForm(access: Context['access']): Html {
  return dropdown(
    'Delete…',
    'plain',
    actionForm({
      access,
      action: 'purge',
      className: 'stack',
      fields: { confirmed: 'yes' },
      content: html`<p>The job will be permanently deleted, with its payload, attempts and errors.</p>
        <button class="button danger">Delete job</button>`,
    }),
  );
}
