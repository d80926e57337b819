import type { ExecutorSnapshot, JobDetails } from '../../index.ts';
import { html, shown, type Content } from '../html.ts';
import { keyOf } from '../job-in-address.ts';
import { linkTo } from '../links.ts';
import { stateBadge } from '../parts/badge.ts';
import { jobButtons } from '../parts/job-buttons.ts';
import { attemptsCard, doneCard, errorCard, familyCard, payloadCard } from '../parts/job-cards.ts';
import { factsOf } from '../parts/job-facts.ts';
import { progressOf } from '../parts/job-note.ts';
import { age } from '../parts/time.ts';
import { unfitActions } from '../parts/unfit-actions.ts';
import { wasItDone } from '../parts/was-it-done.ts';
import { whyText } from '../parts/why.ts';
import type { Reach } from '../reach.ts';
import { NotFoundError } from '../refusals.ts';
import { hiderOf, redacted } from '../secrets.ts';
import type { Context, Page } from './page.ts';

/** The job detail page: the job's state, the reason for it, and the available actions. */
export const jobPage: Page = {
  menu: null,
  show: async context => {
    const { access, options, now } = context;
    const { job, why, executor, attempts, family, done } = await read(context);
    const { scope, id, state } = job;
    const payload = redacted(job.repairedPayload ?? job.payload, options.redact, job);
    const hide = hiderOf(options, payload.hidden.values());
    const clean = (text: string) => shown(hide(text));

    return {
      title: id,
      isId: true,
      within: 'jobs',
      above: crumbs(scope),
      refresh: state === 'running' ? 2 : 5,
      tools: html`<div class="row" data-live="buttons">${jobButtons(context, job, family)}</div>`,
      body: html`<div class="sides">
        <div class="stack">
          <section class="card" data-live="state" aria-label="State">
            <p class="now">${stateBadge(state)} <span class="quiet">${momentOf(job, now)}</span></p>
            <p>${whyText(why, job, family, context)}</p>
            ${state === 'running' && progressOf(job, options)} ${state === 'interrupted' && wasItDone(access)}
          </section>
          <div data-live="error">
            ${job.lastError !== null && state !== 'succeeded' && errorCard(job.lastError, clean)}
          </div>
          <div data-live="attempts">${attempts.length > 0 && attemptsCard(attempts, now, clean)}</div>
          ${payloadCard(job, payload, options)}
          <div data-live="family">${family.jobs.length > 1 && familyCard(job, family)}</div>
          <div data-live="done">${done.length > 0 && doneCard(done, clean)}</div>
        </div>
        <aside class="card" data-live="facts" aria-label="Details">
          ${factsOf(job, executor, options, clean)} ${unfitActions(access, job, family)}
        </aside>
      </div>`,
    };
  },
};

async function read({ query, reach, access }: Context) {
  const { scope, id } = keyOf({ query });
  const jobs = reach.in(scope);
  const job = await jobs.get(id, { payload: true });
  if (job === null) {
    throw new NotFoundError(
      'The job doesn’t exist, or you don’t have permission to view it. Its retention period may have ended.',
    );
  }

  const isWaiting = job.state === 'queued' || job.state === 'awaiting';
  return {
    job,
    why: isWaiting ? await jobs.whyWaiting(id) : null,
    executor: access.scopes === 'all' && job.state === 'running' ? await executorOf(job, reach) : undefined,
    attempts: job.attemptCount === 0 ? [] : await jobs.attempts(id),
    family: await jobs.family(id),
    done: await reach.doneTo(job),
  };
}

async function executorOf({ executorId }: JobDetails, reach: Reach): Promise<ExecutorSnapshot | undefined> {
  return (await reach.everywhere().admin.executors()).find(({ id }) => id === executorId);
}

function crumbs(scope: string): Content {
  const inScope = scope !== '' && html` › <a href="${linkTo({ page: 'jobs', scope })}">${shown(scope)}</a>`;
  return html`<a href="${linkTo({ page: 'jobs' })}">Jobs</a>${inScope}`;
}

function momentOf({ state, finishedAt, createdAt }: JobDetails, now: Date): Content {
  return finishedAt === null
    ? html`created ${age(createdAt, now)}`
    : html`${state === 'succeeded' ? '' : 'finished '}${age(finishedAt, now)}`;
}
