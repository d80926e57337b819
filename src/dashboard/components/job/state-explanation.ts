import { awaitedMembersNote } from '../../../core/internal-api/awaited-members.ts';
import { formatRate } from '../../../core/input/parse-limit.ts';
import type { JobReport, ShownDetails, ShownFamily } from '../../../admin/operator/shown/shown-to.ts';
import { deadParents, usedAttempts, type HeldMember } from '../../../admin/operator/queries/job.ts';
import { html, untrustedText, type Content } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { reasonText } from './job-summary.ts';
import { stepProgressText } from '../../../admin/operator/step-labels.ts';
import { stateBadge } from '../elements.ts';
import { numberText } from '../../../admin/operator/format.ts';
import { limitKey } from '../limit-key.ts';
import { age } from '../time.ts';

/** Explains why a job isn't running and how to fix that, with links to the relevant pages. */
export function stateExplanation({ why: found, job, family }: JobReport, { access, now }: Context): Content {
  const queue = access.mayOpen('queues')
    ? html`<a href="${linkTo({ page: 'queues' })}">${untrustedText(job.queue)}</a>`
    : untrustedText(job.queue);

  if (found.reason === 'not_waiting' && found.cancelJobId !== undefined) {
    return html`The workflow was cancelled, and its onCancel job
      <a class="id" href="${linkTo({ page: 'job', scope: job.scope, id: found.cancelJobId })}"
        >${untrustedText(found.cancelJobId)}</a
      >
      undoes its steps. To run it again, make a copy or enqueue a new job. A retry must redo every step that was undone.`;
  }

  switch (found.reason) {
    case 'not_found':
    case 'not_waiting':
      return deadParentsText(job, family) ?? stateText(job, access.mayDo('retry'));
    case 'parents':
      return html`The job is waiting for ${found.parents.map(({ id, state }) => html`<a class="id" href="${linkTo({ page: 'job', scope: job.scope, id })}">${untrustedText(id)}</a>
        (${state === null ? 'deleted' : stateBadge(state)}) `)} and starts when all of them have succeeded.`; // prettier-ignore
    case 'dedupe':
      return html`The job starts after <a class="id" href="${linkTo({ page: 'job', scope: job.scope, id: found.holderId })}">${untrustedText(found.holderId)}</a>, which has the same dedupe key.`; // prettier-ignore
    case 'due_later':
      if (job.progressMessage === awaitedMembersNote) {
        return html`This onCancel job waits for the cancelled members of its workflow to end, for up to five minutes. It
        checks again ${age(found.dueAt, now)}.`;
      }
      return html`The job is due ${age(found.dueAt, now)}.`;
    case 'waits_for_retry':
      return html`The last attempt failed. The next one is due ${age(found.dueAt, now)}.`;
    case 'queue_paused':
      return html`Queue ${queue} is paused. Its settings were last
      changed${found.changedBy !== null && access.mayOpen('queues') && html` by ${untrustedText(found.changedBy)}`}
      ${age(found.changedAt, now)}.`;
    case 'key_paused':
      return html`Limit key ${limitKey(found.key, access)} is paused. Its settings were last
      changed${found.changedBy !== null && access.mayOpen('limits') && html` by ${untrustedText(found.changedBy)}`}
      ${age(found.changedAt, now)}.`;
    case 'key_ordered':
      return html`Jobs with limit key ${limitKey(found.key, access)} run in order. This one waits for
      ${access.maySee(found.holder.scope) ? holderLink(found.holder) : 'an earlier job'}.`;
    case 'key_concurrency':
      return html`Limit key ${limitKey(found.key, access)} has reached its concurrency limit:
      ${numberText(found.running)} of ${numberText(found.concurrency)} running.`;
    case 'key_rate':
      return html`Limit key ${limitKey(found.key, access)} has reached its rate limit of ${formatRate(found.rate)}. Its
      next job can start ${age(found.nextStartAt, now)}.`;
    case 'cap_reached':
      return html`Queue ${queue} has reached its concurrency limit: ${found.running} of ${found.maxRunning} running.`;
    case 'others_first':
      return html`${found.isMore && 'More than '}${found.count.toLocaleString('en')} due
      ${found.count === 1 ? 'job is' : 'jobs are'} ahead of this
      one${job.limitKey !== undefined && ', and its limit key takes turns with the others'}.`;
    case 'executors_busy':
      return `The job is next in line${job.limitKey === undefined ? '' : ' for its limit key'}, but all executors that handle it are at full capacity.`;
    case 'not_served':
    case 'about_to_start':
      return untrustedText(found.text.replaceAll('`', ''));
  }
}

/** For a job that is suspended in a sleep, or waits for a signal, a batch, a step's retry or a release: what it waits for. Otherwise null. */
export function waitExplanation({ why: found, awaited: step }: JobReport, now: Date): Content {
  if (found.reason === 'due_later' && found.problem === 'payload_refused') {
    return html`The deployed schema refuses the job’s payload. Deploy a release that accepts it, or repair or cancel the
    job. It is tried again ${age(found.dueAt, now)}.`;
  }
  if (found.reason === 'due_later' && found.problem !== undefined) {
    return html`The job’s stored steps or signals don’t fit the deployed code. Deploy a release that knows this
    workflow, or cancel the job. It is tried again ${age(found.dueAt, now)}.`;
  }
  if (found.reason === 'due_later' && found.retriedStep !== undefined) {
    return html`Step <span class="id">${untrustedText(found.retriedStep)}</span> has failed. Its next attempt is due
      ${age(found.dueAt, now)}.`;
  }

  if (!step?.deadline) {
    return null;
  }

  const name = html`<span class="id">${untrustedText(step.name)}</span>`;
  const progress = stepProgressText(step);
  return step.kind === 'sleep'
    ? html`The job is sleeping in step ${name}. The sleep ends ${age(step.deadline, now)}.`
    : html`The job is waiting for ${step.kind} ${name}${progress !== null && `: ${progress}`}. The wait times out
      ${age(step.deadline, now)}.`;
}

export function heldMemberExplanation(scope: string, { id, waitsFor }: HeldMember): Content {
  const link = html`<a class="id" href="${linkTo({ page: 'job', scope, id })}">${untrustedText(id)}</a>`;
  return html`<p>Members such as ${link} are waiting for ${waitsFor}.</p>`;
}

function holderLink({ scope, id, state }: Pick<ShownDetails, 'scope' | 'id' | 'state'>): Content {
  return html`<a class="id" href="${linkTo({ page: 'job', scope, id })}">${untrustedText(id)}</a>
    (${stateBadge(state)})`;
}

/**
 * For a job that was cancelled because its parent jobs didn't succeed, links to those parents, because they need to be
 * fixed first.
 */
function deadParentsText(job: ShownDetails, family: ShownFamily): Content {
  const { scope, failureReason } = job;
  const parents = deadParents(job, family);
  if (failureReason !== 'cancelled_by_parent' || parents.length === 0) {
    return null;
  }

  return html`The job was cancelled because it depends on
    ${parents.map(parent => html`<a class="id" href="${linkTo({ page: 'job', scope, id: parent.id })}">${untrustedText(parent.id)}</a> (${stateBadge(parent.state)}) `)}
    which didn’t succeed. Retrying the parent also requeues this job.`; // prettier-ignore
}

function stateText(job: ShownDetails, mayRetry: boolean): Content {
  const { state, failureReason } = job;
  const reason = reasonText(failureReason);

  switch (state) {
    case 'failed':
      return `${reason ?? 'The job failed'}.${mayRetry ? ' “Retry” gives the job new attempts.' : ''}`;
    case 'interrupted':
      return `${reason ?? 'The job was interrupted'}. The work may have been partly or fully completed, so check its effects first.`;
    case 'cancelled':
      return `${reason ?? 'The job was cancelled'}.${mayRetry ? ' “Retry” requeues the job.' : ''}`;
    case 'running':
      return `The job is running attempt ${usedAttempts(job)} of ${job.maxAttempts}.`;
    case 'succeeded':
      return 'The job succeeded.';
    case 'awaiting':
    case 'queued':
      return 'The job is waiting.';
  }
}
