import type { Dedupe, JobFailure } from '../../../index.ts';
import { html, untrustedText, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { executorLabel } from '../../../admin/operator/executor-label.ts';
import { usedAttempts } from '../../../admin/operator/queries/job.ts';
import { compacted, indented } from '../../../core/redaction/json-text.ts';
import {
  isMasked,
  type JobReport,
  type ShownAttempt,
  type ShownAuditEntry,
  type ShownDetails,
  type ShownFamily,
} from '../../../admin/operator/shown/shown-to.ts';
import { metadataLabel } from '../../search/quoting.ts';
import { auditPhrases } from '../audit-labels.ts';
import { propertyList, stateBadge, table } from '../elements.ts';
import { limitKey } from '../limit-key.ts';
import { time } from '../time.ts';
import { duration, numberText } from '../../../admin/operator/format.ts';
import { linkToCopy } from './copies.ts';
import { jobGraph } from './job-graph.ts';
import { jobName, reasonText } from './job-summary.ts';
import { subjectLink } from './subject-link.ts';

export function errorCard(error: string, heading: Content = 'Last error'): Html {
  const [first = '', ...rest] = error.split('\n');

  return html`<section class="card" data-copy>
    <h2>${heading}</h2>
    <p class="error" data-text>${untrustedText(first)}</p>
    ${
      rest.length > 0 &&
      html`<details>
        <summary>Stack trace and causes</summary>
        <pre class="trace" tabindex="0" data-text>${untrustedText(rest.join('\n'))}</pre>
      </details>`
    }
  </section>`;
}

export function attemptsCard(attempts: readonly ShownAttempt[], { now, access }: Context): Html {
  return html`<section>
    <h2 class="over">Attempts</h2>
    ${table({
      caption: 'Attempts, newest first',
      rows: attempts.slice(-maxAttempts).reverse(),
      columns: [
        { label: 'Attempt', kind: 'main', cell: ({ attempt }) => `#${attempt}` },
        { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
        { label: 'Started', kind: 'small', cell: ({ startedAt }) => time(startedAt) },
        { label: 'Duration', kind: 'small', cell: ({ startedAt, endedAt }) => duration((endedAt ?? now).getTime() - startedAt.getTime()) },
        ...(access.scopes === 'all' ? [{ label: 'Executor', kind: 'wide', cell: executorOf } as const] : []),
        { label: 'Outcome', kind: 'wide', cell: attempt => outcomeOf(attempt) },
      ],
    })}
    ${attempts.length > maxAttempts && html`<p class="quiet">The first ${attempts.length - maxAttempts} attempts aren’t shown.</p>`}
  </section>`; // prettier-ignore
}

const maxAttempts = 50;

function executorOf(attempt: ShownAttempt): Html {
  return html`<span title="${attempt.executorId}">${untrustedText(executorLabel(attempt))}</span>`;
}

function outcomeOf({ error, errorMessage, failureReason }: ShownAttempt): Content {
  if (error === null) {
    return reasonText(failureReason);
  }

  const first = errorMessage!;
  return error === first
    ? untrustedText(first)
    : html`<details>
        <summary>${untrustedText(first)}</summary>
        <pre class="trace" tabindex="0">${untrustedText(error)}</pre>
      </details>`;
}

export function payloadCard({ payload, repairedPayload }: ShownDetails): Html {
  const text = repairedPayload ?? payload;
  const submitted = repairedPayload !== null && payload;

  return html`<section class="card" data-copy>
    <h2>Payload${submitted !== false && html` <span class="badge">edited</span>`}</h2>
    ${jsonOf(text)}
    ${
      submitted !== false &&
      html`<details>
        <summary>Original payload</summary>
        ${jsonOf(submitted)}
      </details>`
    }
  </section>`;
}

/** @param text the redacted JSON */
export function resultCard(text: string): Html {
  return html`<section class="card" data-copy>
    <h2>Result</h2>
    ${jsonOf(text)}
  </section>`;
}

/** For an `onFailure` or `onCancel` job: the job that ended, and why. */
export function failureCard(scope: string, failure: JobFailure): Html {
  const { id, name, state, reason, message } = failure;
  const isCancelled = reason === 'cancel_requested';

  return html`<section class="card">
    <h2>Created by a ${isCancelled ? 'cancellation' : 'failure'}</h2>
    <p>
      The ${untrustedText(name)} job <a class="id" href="${linkTo({ page: 'job', scope, id })}">${untrustedText(id)}</a>
      ${isCancelled ? 'was cancelled' : html`${state === 'failed' ? 'failed' : 'was interrupted'}. ${reasonText(reason)}`}.
    </p>
    ${message !== null && html`<p class="error">${untrustedText(message)}</p>`}
  </section>`;
}

const maxShownLength = 200_000;

/**
 * @param command the CLI command that prints the whole text
 * @param method the method that returns it
 * @param isCut whether the text is already only a beginning
 */
export function jsonOf(text: string, { command = 'show', method = '', mayIndent = true, isCut = false } = {}): Html {
  const formatted = mayIndent && text === compacted(text) ? indented(text, maxShownLength) : text;
  const isLong = formatted.length > maxShownLength;
  const note = html`<p class="quiet">
    ${isLong ? `Only the first ${numberText(maxShownLength)} characters are shown.` : 'The content is cut, because it is large.'}
    <code>mikro-orm-jobs ${command} --json</code> prints all of it${method && html`, and <code>${method}</code> returns it`}.
  </p>`; // prettier-ignore

  return html`${(isLong || isCut) && note}<pre class="json" tabindex="0" data-text>
${untrustedText(formatted.slice(0, maxShownLength))}</pre>`; // prettier-ignore
}

export function dependenciesCard(job: ShownDetails, { jobs, edges, isMore }: ShownFamily): Html {
  const roleOf = (id: string) => {
    if (id === job.id) return 'this job';
    if (edges.some(({ parentId, childId }) => parentId === id && childId === job.id)) return 'parent';
    return edges.some(({ parentId, childId }) => parentId === job.id && childId === id) ? 'child' : null;
  };

  return html`<section>
    <h2 class="over">Dependencies</h2>
    ${jobGraph(job.id, { jobs, edges, isMore })}
    <details class="as-list"><summary>View as list</summary>
    ${table({
      caption: 'Dependencies',
      rows: jobs,
      columns: [
        { label: 'Job', kind: 'main', cell: member => jobName(member, job.scope) },
        { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
        { label: 'Relation', kind: 'wide', cell: ({ id }) => roleOf(id) },
      ],
    })}
    </details>
    ${isMore && html`<p class="quiet">Only part of the dependency graph is shown.</p>`}
  </section>`; // prettier-ignore
}

export function auditCard(entries: readonly ShownAuditEntry[]): Html {
  return html`<section class="card">
    <h2>Audit log</h2>
    <ul class="bare">
      ${entries.map(
        ({ actor, action, at, scope, details }) =>
          html`<li>
            <strong>${untrustedText(actor)}</strong>
            ${action === 'resurrect' && editedFields(details)}${auditPhrases[action]} ${linkToCopy({ scope, details })}
            <span class="quiet">${time(at)}</span>
            ${typeof details.reason === 'string' && html`<span class="quiet">· ${untrustedText(details.reason)}</span>`}
            ${typeof details.signal === 'string' && html`<span class="quiet">· ${untrustedText(details.signal)}</span>`}
            ${Array.isArray(details.redo) && html`<span class="quiet">· steps to redo: ${untrustedText(details.redo.map(quotedIfAmbiguous).join(', '))}</span>`}
          </li>`,
      )}
    </ul>
  </section>`;
}

/** What "Save and retry" has changed, such as `edited its payload and queue, and`. */
function editedFields({ repaired, queue, priority }: ShownAuditEntry['details']): Content {
  const names = Object.entries({ payload: repaired, queue, priority }).filter(([, value]) => value !== undefined);
  return names.length > 0 && `edited its ${new Intl.ListFormat('en').format(names.map(([name]) => name))}, and `;
}

function quotedIfAmbiguous(name: string): string {
  return /[\s,]/.test(name) ? `“${name}”` : name;
}

/** The job's properties and links, for the sidebar of its detail page. */
export function jobProperties({ job, attempts, links: all }: JobReport, { access }: Context): Html {
  const executor = attempts.findLast(({ executorId }) => executorId === job.executorId)?.executor;
  const { scope, name, version, queue, recurringId, dedupe } = job;
  const labels = Object.entries(job.metadata);
  const { messageId, messageName } = job.metadata;
  const hasMessageLink = messageId !== undefined && access.mayOpen('message') && !isMasked(messageId);
  const links = all.filter(({ href }) => /^(https?:|[^:]*$|[/?#.])/i.test(href.trim()));

  return html`
    ${links.length > 0 && html`<p class="row links">${links.map(({ label, href }) => html`<a href="${href.trim()}">${label} ↗</a>`)}</p>`}
    ${propertyList([
      ['Definition', html`<a href="${linkTo({ page: 'jobs', name })}">${untrustedText(name)}</a> <span class="quiet">version ${untrustedText(version)}</span>`],
      ['Queue', html`<a href="${linkTo({ page: 'jobs', queue })}">${untrustedText(queue)}</a>`],
      ['Scope', scope !== '' && untrustedText(scope)],
      ['Subject', subjectLink(job)],
      ['Message', hasMessageLink && messageName && html`<a href="${linkTo({ page: 'message', id: messageId })}">${untrustedText(messageName)}</a>`],
      ['Attempts', html`${usedAttempts(job)} of ${job.maxAttempts} ${job.attemptCount > usedAttempts(job) && html`<span class="quiet">(${job.attemptCount} ${job.attemptCount === 1 ? 'run' : 'runs'} in total)</span>`}`],
      ['Priority', job.priority !== 0 && job.priority],
      ['Created', time(job.createdAt)],
      ['Due', job.state === 'queued' && time(job.nextRunAt)],
      ['Finished', job.finishedAt && time(job.finishedAt)],
      ['Metadata', labels.length > 0 && labels.map(([key, value]) => html`<span class="label-pair">${untrustedText(metadataLabel(key, value))}</span> `)],
      ['Recurring job', recurringId && html`<a href="${linkTo({ page: 'jobs', recurring: recurringId })}">${untrustedText(recurringId)}</a>`],
      ['Unique key', job.uniqueKey && untrustedText(job.uniqueKey)],
      ['Dedupe key', dedupe && html`${untrustedText(dedupe.key)} <span class="quiet">${dedupeText(dedupe)}</span>`],
      ['Limit key', job.limitKey && limitKey(job.limitKey, access)],
      ['Result', job.resultRef && untrustedText(job.resultRef)],
      ['Executor', executor === undefined ? job.executorId && untrustedText(job.executorId) : html`${untrustedText(executor.name)} <span class="quiet">on ${untrustedText(executor.host)}</span>`],
      ['Timeout', job.timeoutMs !== null && duration(job.timeoutMs)],
      ['Retry deadline', job.retryUntil && time(job.retryUntil)],
      ['On interruption', job.onInterrupt === 'hold' ? 'hold for review' : 'retry automatically'],
      ['Cancellation reason', job.cancelReason && untrustedText(job.cancelReason)],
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
