import type { JobDetails } from '../../index.ts';
import type { Access } from '../access/access.ts';
import { logCard } from '../components/job/log-card.ts';
import { html, untrustedText, type Content } from '../html.ts';
import { maskedLogOf } from '../../admin/operator/queries/job-log.ts';
import { areSlowToCount, heldMemberOf, stepsOf, suspensionNote } from '../../admin/operator/queries/job.ts';
import { jobKeyFromUrl, type Context, type Page } from './page.ts';
import { linkTo } from '../links.ts';
import { stateBadge } from '../components/elements.ts';
import { actionButton } from '../components/form.ts';
import { copyLinks } from '../components/job/copies.ts';
import { jobButtons, unavailableActions } from '../components/job/job-buttons.ts';
import {
  attemptsCard,
  auditCard,
  dependenciesCard,
  errorCard,
  failureCard,
  jobProperties,
  payloadCard,
  resultCard,
} from '../components/job/job-cards.ts';
import { progressOf } from '../components/job/job-summary.ts';
import { stepAdvice, stepListOf, stepsCard, stepValueCard } from '../components/job/steps-card.ts';
import { age } from '../components/time.ts';
import { heldMemberExplanation, stateExplanation, waitExplanation } from '../components/job/state-explanation.ts';
import { NotFoundError } from '../http/http-errors.ts';
import { redactedResult, StepRedactor } from '../../admin/operator/redaction/values.ts';
import { createRedactor, redacted } from '../../admin/operator/redaction/secrets.ts';

/** The job detail page: the job's state, the reason for it, and the available actions. */
export const jobPage: Page = {
  menu: null,
  show: async context => {
    const { query, access, options, now } = context;
    const { job, why, executor, attempts, log, family, audit, allSteps, held } = await read(context);
    const { scope, id, state } = job;
    const payload = redacted(job.repairedPayload ?? job.payload, options.redact, job);
    const result = redactedResult(job, payload, options.redact);
    const redactText = createRedactor(options, payload.hidden.values());
    const renderRedacted = (text: string) => untrustedText(redactText(text));
    const note = allSteps.length > 0 && suspensionNote(job, attempts);
    const steps = stepListOf(query, allSteps, new StepRedactor(job, payload, options.redact));

    return {
      title: id,
      isId: true,
      within: 'jobs',
      above: breadcrumbs(job),
      refresh: areSlowToCount(allSteps) ? 30 : state === 'running' ? 2 : 5,
      tools: html`<div class="row" data-live="buttons">
        ${jobButtons(context, job, { family, steps, why, audit })}
      </div>`,
      body: html`<div class="sides">
        <div class="stack">
          <section class="card" data-live="state" aria-label="State">
            <p class="now">${stateBadge(state)} <span class="quiet">${timestampText(job, now)}</span></p>
            <p>${waitExplanation(why, steps, now) ?? stateExplanation(why, job, family, context, redactText)}</p>
            ${stepAdvice(job, steps)} ${held && heldMemberExplanation(job.scope, held)}
            ${note && html`<p>${renderRedacted(note)}</p>`} ${state === 'running' && progressOf(job, options)}
            ${state === 'interrupted' && completionPrompt(access, job)} ${copyLinks(job, audit)}
          </section>
          <div>${job.failure !== undefined && failureCard(scope, job.failure, renderRedacted)}</div>
          <div data-live="result">${result !== null && resultCard(result)}</div>
          <div data-live="error">
            ${job.lastError !== null && state !== 'succeeded' && errorCard(redactText(job.lastError))}
          </div>
          <div data-live="log">${logCard(log)}</div>
          <div data-live="steps">${allSteps.length > 0 && stepsCard(context, job, steps)}</div>
          ${stepValueCard(query, steps)}
          <div data-live="attempts">${attempts.length > 0 && attemptsCard(attempts, context, renderRedacted)}</div>
          ${payloadCard(job, payload, options)}
          <div data-live="family">${family.jobs.length > 1 && dependenciesCard(job, family)}</div>
          <div data-live="done">${audit.length > 0 && auditCard(audit, renderRedacted)}</div>
        </div>
        <aside class="card" data-live="facts" aria-label="Details">
          ${jobProperties(job, payload, executor, context, redactText)} ${unavailableActions(access, job, family)}
        </aside>
      </div>`,
    };
  },
};

async function read({ query, authorized, access, options }: Context) {
  const { scope, id } = jobKeyFromUrl({ query });
  const jobs = authorized.in(scope);
  const job = await jobs.get(id, { payload: true });
  if (job === null) {
    throw new NotFoundError(
      'The job doesn’t exist, or you don’t have permission to view it. Its retention period may have ended.',
    );
  }

  const isWaiting = job.state === 'queued' || job.state === 'awaiting';
  // Executors serve all scopes, so their names and hosts are hidden from a user who may see only some.
  const attempts = job.attemptCount === 0 ? [] : await jobs.attempts(id, { executor: access.scopes === 'all' });
  const mayHaveCancelJob = job.state === 'cancelled' && job.attemptCount > 0;
  const why = isWaiting || mayHaveCancelJob ? await jobs.whyWaiting(id) : null;
  return {
    job,
    why,
    held: await heldMemberOf(jobs, id, why),
    executor: attempts.findLast(({ executorId }) => executorId === job.executorId)?.executor,
    log: await maskedLogOf(jobs, job, options.redact),
    attempts,
    allSteps: await stepsOf(jobs, id, { job, attempts }),
    family: await jobs.family(id),
    audit: await authorized.auditOf(job),
  };
}

function breadcrumbs({ scope, name }: JobDetails): Content {
  const inScope = scope !== '' && html` › <a href="${linkTo({ page: 'jobs', scope })}">${untrustedText(scope)}</a>`;
  return html`<a href="${linkTo({ page: 'jobs' })}">Jobs</a>${inScope} › ${untrustedText(name)}`;
}

function timestampText({ state, finishedAt, createdAt }: JobDetails, now: Date): Content {
  return finishedAt === null
    ? html`created ${age(createdAt, now)}`
    : html`${state === 'succeeded' ? '' : 'finished '}${age(finishedAt, now)}`;
}

/** Asks whether an interrupted job's work was completed, which only an operator can determine. */
function completionPrompt(access: Access, { revision }: JobDetails): Content {
  const fields = { revision };
  const yes = actionButton({ access, action: 'mark-succeeded', label: 'Yes, mark as succeeded', fields });
  const no = actionButton({ access, action: 'retry', label: 'No, retry', fields });

  return (yes ?? no) && html`<div class="question row"><strong>Was the work completed?</strong> ${yes} ${no}</div>`;
}
