import type { ShownDetails } from '../../admin/operator/shown/shown-to.ts';
import type { Access } from '../access/access.ts';
import { logCard } from '../components/job/log-card.ts';
import { html, untrustedText, type Content } from '../html.ts';
import { areSlowToCount, suspensionNote } from '../../admin/operator/queries/job.ts';
import { jobKeyFromUrl, type Page } from './page.ts';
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

/** The job detail page: the job's state, the reason for it, and the available actions. */
export const jobPage: Page = {
  menu: null,
  show: async context => {
    const { query, access, options, now } = context;
    const report = await context.shown.report(jobKeyFromUrl(context), { links: options.links });
    if (report === null) {
      throw new NotFoundError(
        'The job doesn’t exist, or you don’t have permission to view it. Its retention period may have ended.',
      );
    }

    const { job, attempts, log, family, audit, steps: allSteps, held } = report;
    const { scope, id, state } = job;
    const note = allSteps.length > 0 && suspensionNote(job, attempts);
    const steps = stepListOf(query, allSteps);

    return {
      title: id,
      isId: true,
      within: 'jobs',
      above: breadcrumbs(job),
      refresh: areSlowToCount(allSteps) ? 30 : state === 'running' ? 2 : 5,
      tools: html`<div class="row" data-live="buttons">${jobButtons(context, report, steps)}</div>`,
      body: html`<div class="sides">
        <div class="stack">
          <section class="card" data-live="state" aria-label="State">
            <p class="now">${stateBadge(state)} <span class="quiet">${timestampText(job, now)}</span></p>
            <p>${waitExplanation(report, now) ?? stateExplanation(report, context)}</p>
            ${stepAdvice(job, steps)} ${held && heldMemberExplanation(job.scope, held)}
            ${note && html`<p>${untrustedText(note)}</p>`} ${state === 'running' && progressOf(job)}
            ${state === 'interrupted' && completionPrompt(access, job)} ${copyLinks(job, audit)}
          </section>
          <div>${job.failure !== undefined && failureCard(scope, job.failure)}</div>
          <div data-live="result">${job.result !== undefined && !report.isRestricted && resultCard(job.result)}</div>
          <div data-live="error">${job.lastError !== null && state !== 'succeeded' && errorCard(job.lastError)}</div>
          <div data-live="log">${logCard(log)}</div>
          <div data-live="steps">${allSteps.length > 0 && stepsCard(context, job, steps)}</div>
          ${stepValueCard(query, steps)}
          <div data-live="attempts">${attempts.length > 0 && attemptsCard(attempts, context)}</div>
          ${report.isRestricted ? permissionHint : payloadCard(job)}
          <div data-live="family">${family.jobs.length > 1 && dependenciesCard(job, family)}</div>
          <div data-live="done">${audit.length > 0 && auditCard(audit)}</div>
        </div>
        <aside class="card" data-live="facts" aria-label="Details">
          ${jobProperties(report, context)} ${unavailableActions(access, job, family)}
        </aside>
      </div>`,
    };
  },
};

const permissionHint = html`<p class="card quiet">
  The payload, result, log and error messages require the permission <code>mayReadPayloads</code>.
</p>`;

function breadcrumbs({ scope, name }: ShownDetails): Content {
  const inScope = scope !== '' && html` › <a href="${linkTo({ page: 'jobs', scope })}">${untrustedText(scope)}</a>`;
  return html`<a href="${linkTo({ page: 'jobs' })}">Jobs</a>${inScope} › ${untrustedText(name)}`;
}

function timestampText({ state, finishedAt, createdAt }: ShownDetails, now: Date): Content {
  return finishedAt === null
    ? html`created ${age(createdAt, now)}`
    : html`${state === 'succeeded' ? '' : 'finished '}${age(finishedAt, now)}`;
}

/** Asks whether an interrupted job's work was completed, which only an operator can determine. */
function completionPrompt(access: Access, { revision }: ShownDetails): Content {
  const fields = { revision };
  const yes = actionButton({ access, action: 'mark-succeeded', label: 'Yes, mark as succeeded', fields });
  const no = actionButton({ access, action: 'retry', label: 'No, retry', fields });

  return (yes ?? no) && html`<div class="question row"><strong>Was the work completed?</strong> ${yes} ${no}</div>`;
}
