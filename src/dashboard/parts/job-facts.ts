import type { ExecutorSnapshot, JobDetails } from '../../index.ts';
import { html, shown, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { CheckedOptions } from '../options.ts';
import { facts } from './facts.ts';
import type { Clean } from './job-cards.ts';
import { duration, time } from './time.ts';

/**
 * The job's properties and links, for the sidebar of its detail page.
 *
 * @param executor the executor that runs the job, if known
 */
export function factsOf(
  job: JobDetails,
  executor: ExecutorSnapshot | undefined,
  options: CheckedOptions,
  clean: Clean,
): Html {
  const { scope, name, version, queue, recurringId } = job;
  const labels = Object.entries(job.metadata);
  const links = options.links(job).filter(({ href }) => /^(https?:|[^:]*$|[/?#.])/i.test(href.trim()));

  return html`
    ${links.length > 0 && html`<p class="row links">${links.map(({ label, href }) => html`<a href="${href.trim()}">${label} ↗</a>`)}</p>`}
    ${facts([
      ['Definition', html`<a href="${linkTo({ page: 'jobs', name })}">${shown(name)}</a> <span class="quiet">version ${shown(version)}</span>`],
      ['Queue', html`<a href="${linkTo({ page: 'jobs', queue })}">${shown(queue)}</a>`],
      ['Scope', scope !== '' && shown(scope)],
      ['Attempts', `${job.attemptCount} of ${job.attemptLimit}`],
      ['Priority', job.priority !== 0 && job.priority],
      ['Created', time(job.createdAt)],
      ['Due', job.state === 'queued' && time(job.nextRunAt)],
      ['Finished', job.finishedAt && time(job.finishedAt)],
      ['Metadata', labels.length > 0 && labels.map(([key, value]) => html`<span class="label-pair">${clean(`${key}=${value}`)}</span> `)],
      ['Recurring job', recurringId && html`<a href="${linkTo({ page: 'jobs', recurring: recurringId })}">${shown(recurringId)}</a>`],
      ['Unique key', job.uniqueKey && clean(job.uniqueKey)],
      ['Result', job.resultRef && clean(job.resultRef)],
      ['Executor', executor === undefined ? job.executorId && shown(job.executorId) : html`${shown(executor.name)} <span class="quiet">on ${shown(executor.host)}</span>`],
      ['Timeout', job.timeoutMs !== null && duration(job.timeoutMs)],
      ['Retry deadline', job.retryUntil && time(job.retryUntil)],
      ['On interruption', job.onInterrupt === 'hold' ? 'hold for review' : 'retry automatically'],
      ['Cancellation reason', job.cancelReason && clean(job.cancelReason)],
      ['Changed by', job.changedBy && shown(job.changedBy)],
      ['Trace', job.trace && html`<code>${job.trace.traceParent.split('-')[1]}</code>`],
    ])}`; // prettier-ignore
}
