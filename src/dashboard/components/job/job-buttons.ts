import type { JobReport, ShownDetails, ShownFamily, ShownStep } from '../../../admin/operator/shown/shown-to.ts';
import type { AnyDefinition, JobState } from '../../../index.ts';
import type { Access, ActionName } from '../../access/access.ts';
import { html, untrustedText, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import { definitionOf, type Context } from '../../pages/page.ts';
import { deadParents, pendingMembers } from '../../../admin/operator/queries/job.ts';
import { dropdown } from '../elements.ts';
import { numberText } from '../../../admin/operator/format.ts';
import { actionButton, actionForm, field } from '../form.ts';
import { runAgainForm } from './copies.ts';
import { signalHint } from './signal-hint.ts';
import type { StepList } from './steps-card.ts';

/** The action buttons that the job's state and the user's permissions allow. */
export function jobButtons(
  { access, now, options }: Context,
  { job, family, awaited, audit }: JobReport,
  steps: StepList,
): Content {
  const { scope, id, state, nextRunAt } = job;
  const reasons = unavailableReasons(job, family);
  const isOffered = (action: keyof typeof reasons) => access.mayDo(action) && !(action in reasons);
  // For an interrupted job, `completionPrompt()` in `pages/job.ts` renders the retry and mark-as-succeeded buttons
  // instead. It has no options, so a job with steps to redo gets the retry form too.
  const hasCompletionPrompt = state === 'interrupted';
  const [parent] = state === 'cancelled' ? deadParents(job, family) : [];
  const fields = { revision: job.revision };
  const edit = html`<a class="button" href="${linkTo({ page: 'edit', scope, id })}">Edit…</a>`;

  return [
    state === 'queued' &&
      nextRunAt > now &&
      // Running a job now skips no wait.
      awaited === undefined &&
      actionButton({ access, action: 'run-now', label: 'Run now', kind: 'primary', fields }),
    isOffered('retry') && (!hasCompletionPrompt || steps.all.length > 0) && retryForm(access, job, family, steps),
    parent !== undefined &&
      html`<a class="button primary" href="${linkTo({ page: 'job', scope, id: parent.id })}">View parent job</a>`,
    signalButton(access, definitionOf(options, job), awaited, steps),
    isOffered('run-again') && runAgainForm({ access, now }, job, { audit, hasSteps: steps.all.length > 0 }),
    isOffered('repair') && edit,
    isOffered('mark-succeeded') && !hasCompletionPrompt && markSucceededForm(access, fields),
    isOffered('cancel') && cancelForm(access, job, pendingMembers(steps.all)),
    access.mayDo('cancel-workflow') &&
      !isOffered('cancel') &&
      pendingMembers(steps.all) > 0 &&
      cancelWorkflowForm(access, job),
    isOffered('purge') && purgeForm(access, fields),
  ];
}

/** The retry button, with options where they apply: leave out dependent jobs, use only the remaining attempts, redo steps. */
function retryForm(access: Context['access'], job: ShownDetails, { jobs }: ShownFamily, steps: StepList): Content {
  const children = jobs.filter(
    ({ id, failureReason }) => id !== job.id && failureReason === 'cancelled_by_parent',
  ).length;
  const left = job.state === 'failed' ? job.attemptLimit - job.attemptCount : 0;
  const fields = { revision: job.revision };
  if (children === 0 && left <= 0 && steps.all.length === 0) {
    return actionButton({ access, action: 'retry', label: 'Retry', kind: 'primary', fields });
  }

  const others = children === 1 ? 'dependent job that was' : `${children} dependent jobs that were`;
  return dropdown(
    'Retry…',
    'primary',
    actionForm({
      access,
      action: 'retry',
      className: 'stack',
      fields,
      content: html` ${children > 0 && checkbox('children', 'no', `Leave out the ${others} cancelled as a result`)}
        ${left > 0 && checkbox('budget', 'rest', `Use only the ${left} remaining ${left === 1 ? 'attempt' : 'attempts'}`)}
        ${steps.all.some(({ isStored }) => isStored) && redoFields({ ...steps, shown: steps.shown.filter(({ isStored }) => isStored) })}
        <button class="button primary">Retry</button>`,
    }),
  );
}

function redoFields({ all, shown }: StepList): Html {
  return html`<fieldset class="redo">
    <legend>Steps to redo</legend>
    <p class="quiet">
      A selected step runs again, and repeats its effects. The others keep their values.
      ${all.some(({ name }) => name.includes(':')) && 'A step without a suffix can be redone only with its suffixed steps.'}
      ${shown.length < all.filter(({ isStored }) => isStored).length && 'Only the steps on this page are listed.'}
    </p>
    <div>${shown.map(({ number, name }) => checkbox('redo', String(number), untrustedText(name)))}</div>
  </fieldset>`;
}

function checkbox(name: string, value: string, label: Content, isChecked = false): Html {
  const checked = isChecked && html`checked`;
  return html`<label class="check"
    ><input type="checkbox" name="${name}" value="${value}" ${checked} /> ${label}</label
  >`;
}

function markSucceededForm(access: Context['access'], fields: { revision: number }): Html {
  return dropdown(
    'Mark as succeeded…',
    'plain',
    actionForm({
      access,
      action: 'mark-succeeded',
      className: 'stack',
      fields,
      content: html`<p>
          Do this only if you have verified that the work was completed. The job can’t be retried afterwards.
        </p>
        <button class="button danger">Mark as succeeded</button>`,
    }),
  );
}

function signalButton(
  access: Access,
  definition: AnyDefinition | undefined,
  step: ShownStep | undefined,
  steps: StepList,
): Content {
  if (step?.kind !== 'signal') {
    return null;
  }

  return access.mayDo('signal')
    ? dropdown('Send signal…', 'primary', signalForm(access, definition, step, steps))
    : html`<span class="quiet">Sending its signal requires the permission <code>maySignal</code>.</span>`;
}

/** @param rejected a value that wasn't sent, to show again with its error */
export function signalForm(
  access: Access,
  definition: AnyDefinition | undefined,
  step: ShownStep,
  { all }: Omit<StepList, 'shown'>,
  rejected?: { readonly value: string; readonly error: string; readonly loss?: string },
): Html {
  const invalid = rejected && html`aria-invalid="true" autofocus`;
  const input = html`<textarea name="value" rows="3" spellcheck="false" ${invalid}>${rejected?.value}</textarea>`;
  const error = rejected && untrustedText(rejected.error);
  const name = html`<span class="id">${untrustedText(step.name)}</span>`;
  const about =
    step.total > 0
      ? html`<p>This sends ${name}, round ${numberText(step.total)} of a repeated signal.</p>`
      : html`<p>The job accepts ${name} once.</p>`;

  return actionForm({
    access,
    action: 'signal',
    className: 'stack',
    fields: {
      step: all.indexOf(step) + 1,
      since: step.createdAt.getTime(),
      ...(rejected?.loss && { accepted: rejected.loss }),
    },
    content: html`${about} ${field({ label: 'Value', hint: signalHint(definition, step.name), error, input })}
      <button class="button primary">Send signal</button>`,
  });
}

function cancelWorkflowForm(access: Context['access'], { finishedAt }: ShownDetails): Html {
  const content = html`<p>
      Cancels every unfinished member of this job’s batches, including nested ones. Only
      <code>onCancel</code> jobs undo completed work.
    </p>
    <button class="button danger">Cancel workflow</button>`;

  return dropdown(
    'Cancel workflow…',
    'plain',
    actionForm({
      access,
      action: 'cancel-workflow',
      className: 'stack',
      fields: { seen: finishedAt?.getTime() },
      content,
    }),
  );
}

function cancelForm(access: Context['access'], { state, finishedAt, revision }: ShownDetails, members: number): Html {
  const others = `${numberText(members)} pending batch ${members === 1 ? 'member' : 'members'}`;

  return dropdown(
    'Cancel…',
    'plain',
    actionForm({
      access,
      action: 'cancel',
      className: 'stack',
      // An active job is cancelled however far it has come.
      fields: { revision: finishedAt && revision },
      content: html` <p>
          ${state === 'running' ? 'The job stops when its handler reacts to the abort signal.' : 'The job won’t start. Its dependent jobs are cancelled too.'}
          ${members > 0 && `This also cancels its ${others}.`}
        </p>
        ${field({ label: 'Reason', hint: 'Optional. Stored with the job', input: html`<input name="reason" maxlength="250" autocomplete="off" />` })}
        <button class="button danger">Cancel job</button>`,
    }),
  );
}

function purgeForm(access: Context['access'], fields: { revision: number }): Html {
  return dropdown(
    'Delete…',
    'plain',
    actionForm({
      access,
      action: 'purge',
      className: 'stack',
      fields: { ...fields, confirmed: 'yes' },
      content: html`<p>The job will be permanently deleted, with its payload, attempts and errors.</p>
        <button class="button danger">Delete job</button>`,
    }),
  );
}

const labels = {
  retry: 'Retry',
  'run-again': 'Run again',
  repair: 'Edit',
  'mark-succeeded': 'Mark as succeeded',
  cancel: 'Cancel',
  purge: 'Delete',
} as const satisfies Partial<Record<ActionName, string>>;

type JobAction = keyof typeof labels;
type Reasons = Readonly<Partial<Record<JobAction, string>>>;

const whileActive: Reasons = {
  retry: 'the job hasn’t finished',
  'run-again': 'the job hasn’t finished',
  'mark-succeeded': 'the job hasn’t failed',
  purge: 'cancel the job first',
};
const whenFinished: Reasons = { cancel: 'the job has finished' };
const parentFirst = 'retry the parent job first';

const byState: Readonly<Record<JobState, Reasons>> = {
  awaiting: whileActive,
  queued: whileActive,
  running: { ...whileActive, repair: 'the job is running' },
  failed: {},
  interrupted: { 'run-again': 'retry the job, or mark it as succeeded' },
  cancelled: { ...whenFinished, 'mark-succeeded': 'the job was cancelled' },
  succeeded: {
    ...whenFinished,
    retry: 'the job has succeeded',
    repair: 'the job won’t run again',
    'mark-succeeded': 'the job has already succeeded',
  },
};

/** The reason why each unavailable action doesn't apply to the job now. Actions without an entry are available. */
function unavailableReasons(job: ShownDetails, family: ShownFamily): Reasons {
  const { state, cancelRequestedAt } = job;

  return {
    ...(job.recurringId !== null && { 'run-again': 'use “Run now” on its recurring job' }),
    ...byState[state],
    ...(state === 'cancelled' &&
      deadParents(job, family).length > 0 && { retry: parentFirst, 'run-again': parentFirst, repair: parentFirst }),
    ...(state === 'running' && cancelRequestedAt !== null && { cancel: 'cancellation was already requested' }),
  };
}

const runAgainPermission = html`<li>
  <strong>Run again:</strong> you need the permission <code>mayRunAgain</code>, or <code>dashboard --run-again</code> on
  the command line.
</li>`;

/** Explains why permitted actions are unavailable for this job, and what it takes to repeat a succeeded one. */
export function unavailableActions(access: Access, job: ShownDetails, family: ShownFamily): Content {
  const reasons = unavailableReasons(job, family);
  const unavailable = (Object.keys(labels) as JobAction[]).filter(action => action in reasons && access.mayDo(action));
  const lacksPermission = job.state === 'succeeded' && !('run-again' in reasons) && !access.mayDo('run-again');
  if (unavailable.length === 0 && !lacksPermission) {
    return null;
  }

  return html`<details class="quiet unfit">
    <summary>Unavailable actions</summary>
    <ul class="bare">
      ${lacksPermission && runAgainPermission}
      ${unavailable.map(action => html`<li><strong>${labels[action]}:</strong> ${reasons[action]}.</li>`)}
    </ul>
  </details>`;
}
