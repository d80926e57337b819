import type { Dedupe, ExecutorSnapshot, JobDetails } from '../../../index.ts';
import { html, untrustedText, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { limitKey } from '../limit-key.ts';
import { propertyList } from '../property-list.ts';
import { duration, time } from '../time.ts';

/**
 * The job's properties and links, for the sidebar of its detail page.
 *
 * @param executor the executor that runs the job, if known
 */
export function jobProperties(
  job: JobDetails,
  executor: ExecutorSnapshot | undefined,
  { options, access }: Context,
  redact: (text: string) => string,
): Html {
  const renderRedacted = (text: string) => untrustedText(redact(text));
  const { scope, name, version, queue, recurringId, dedupe } = job;
  const labels = Object.entries(job.metadata);
  const links = options.links(job).filter(({ href }) => /^(https?:|[^:]*$|[/?#.])/i.test(href.trim()));

  return html`
    ${links.length > 0 && html`<p class="row links">${links.map(({ label, href }) => html`<a href="${href.trim()}">${label} ↗</a>`)}</p>`}
    ${propertyList([
      ['Definition', html`<a href="${linkTo({ page: 'jobs', name })}">${untrustedText(name)}</a> <span class="quiet">version ${untrustedText(version)}</span>`],
      ['Queue', html`<a href="${linkTo({ page: 'jobs', queue })}">${untrustedText(queue)}</a>`],
      ['Scope', scope !== '' && untrustedText(scope)],
      ['Attempts', `${job.attemptCount} of ${job.attemptLimit}`],
      ['Priority', job.priority !== 0 && job.priority],
      ['Created', time(job.createdAt)],
      ['Due', job.state === 'queued' && time(job.nextRunAt)],
      ['Finished', job.finishedAt && time(job.finishedAt)],
      ['Metadata', labels.length > 0 && labels.map(([key, value]) => html`<span class="label-pair">${renderRedacted(`${key}=${value}`)}</span> `)],
      ['Recurring job', recurringId && html`<a href="${linkTo({ page: 'jobs', recurring: recurringId })}">${untrustedText(recurringId)}</a>`],
      ['Unique key', job.uniqueKey && renderRedacted(job.uniqueKey)],
      ['Dedupe key', dedupe && html`${renderRedacted(dedupe.key)} <span class="quiet">${dedupeText(dedupe)}</span>`],
      ['Limit key', job.limitKey && limitKey(job.limitKey, access, redact)],
      ['Result', job.resultRef && renderRedacted(job.resultRef)],
      ['Executor', executor === undefined ? job.executorId && untrustedText(job.executorId) : html`${untrustedText(executor.name)} <span class="quiet">on ${untrustedText(executor.host)}</span>`],
      ['Timeout', job.timeoutMs !== null && duration(job.timeoutMs)],
      ['Retry deadline', job.retryUntil && time(job.retryUntil)],
      ['On interruption', job.onInterrupt === 'hold' ? 'hold for review' : 'retry automatically'],
      ['Cancellation reason', job.cancelReason && renderRedacted(job.cancelReason)],
      ['Changed by', job.changedBy && untrustedText(job.changedBy)],
      ['Trace', job.trace && html`<code>${job.trace.traceParent.split('-')[1]}</code>`],
    ])}`; // prettier-ignore
}

function dedupeText({ while: period, replace, maxDelayMs }: Dedupe): string {
  if (!replace) {
    return `while ${period}`;
  }

  return maxDelayMs === null ? 'debounced' : `debounced for at most ${duration(maxDelayMs)}`;
}
