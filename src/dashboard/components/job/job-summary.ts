import { errorSummary } from '../../../core/input/error-summary.ts';
import type { FailureReason } from '../../../index.ts';
import { html, untrustedText, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import type { ShownJob } from '../../../admin/operator/shown/shown-to.ts';
import { age } from '../time.ts';

/** The details cell of a job in a list: its error, its progress, or what it is waiting for. */
export function jobSummary(job: ShownJob, { now }: Pick<Context, 'now'>): Content {
  const summary = summaryOf(job, now);
  return job.isReduced ? html`${summary} <span class="sub">Open the job for its full details</span>` : summary;
}

function summaryOf(job: ShownJob, now: Date): Content {
  const line = job.lastError && errorSummary(job.lastError);
  const error = line && html`<span class="cut">${untrustedText(line)}</span>`;

  switch (job.state) {
    case 'running':
      return job.progress > 0 || job.progressMessage !== null ? progressOf(job) : null;
    case 'queued':
      return job.nextRunAt > now
        ? html`<span class="sub">${job.failureCount > 0 ? 'Next attempt' : 'Due'} ${age(job.nextRunAt, now)}</span
            >${error}`
        : error;
    case 'awaiting':
      return html`<span class="sub"
        >${job.dedupe?.while === 'waiting' ? 'Waiting for a job with the same dedupe key' : 'Waiting for parent jobs'}</span
      >`;
    case 'cancelled':
      return html`<span class="sub"
        >${job.cancelReason === null ? reasonText(job.failureReason) : untrustedText(job.cancelReason)}</span
      >`;
    case 'interrupted':
      return html`<span class="sub">${reasonText(job.failureReason)}</span>`;
    case 'succeeded':
      return null;
    case 'failed':
      return error || reasonText(job.failureReason);
  }
}

export function progressOf({ progress, progressMessage }: ShownJob): Content {
  return html`<span class="progress"
      ><progress max="100" value="${progress}" aria-label="Progress"></progress> ${progress} %</span
    >
    ${progressMessage !== null && html`<span class="sub">${untrustedText(progressMessage)}</span>`}`;
}

/** A short description of a failure reason. */
export function reasonText(reason: FailureReason | null): string | null {
  return reason === null ? null : reasons[reason];
}

const reasons: Readonly<Record<FailureReason, string>> = {
  handler_error: 'The handler threw an error',
  attempts_exhausted: 'All attempts were exhausted',
  permanent_error: 'The handler threw a permanent error',
  throttled: 'The handler asked to retry later (throttled)',
  timeout: 'The attempt timed out',
  retry_lifetime_expired: 'The job expired before it could start or be retried',
  payload_invalid: 'The payload failed schema validation',
  result_invalid: 'The handler’s return value can’t be stored',
  cancel_requested: 'Cancellation was requested',
  cancelled_by_parent: 'A parent job didn’t succeed',
  lease_lapsed: 'The executor crashed or hung, and its lease expired',
  instance_restart: 'The executor was restarted',
  shutdown: 'The executor was shut down',
};

/**
 * The first cell of a job's row: its name, and below it its scope, queue and id.
 *
 * @param within the scope (such as a tenant) that the list is filtered by, which the row doesn't repeat
 */
export function jobName({ scope, id, name, version, queue }: ShownJob, within: string | null = null): Html {
  return html`<a class="name" href="${linkTo({ page: 'job', scope, id })}"
      >${untrustedText(version === '1' ? name : `${name}@${version}`)}</a
    >
    <span class="sub"
      >${scope !== '' && scope !== within && html`${untrustedText(scope)} · `}${untrustedText(queue)} ·
      <span class="id">${untrustedText(id)}</span></span
    >`;
}
