import { applyBulkAction, countsOf, maxBatchSize, planForList, type BulkCounts, type BulkPlan } from '../bulk-plan.ts';
import { html, type Content, type Html } from '../html.ts';
import { parseTimestamp } from '../queries/job-list.ts';
import { linkWith } from '../links.ts';
import { jobsText, notice, stateBadge, table } from '../components/elements.ts';
import { bulkLabels } from '../components/job/bulk-buttons.ts';
import { confirmationForm, previewedAction } from '../components/confirmation.ts';
import { filterText } from '../components/job/job-filter.ts';
import { jobName, jobSummary } from '../components/job/job-summary.ts';
import { subjectLink } from '../components/job/subject-link.ts';
import type { Context, Page, View } from './page.ts';

/** Previews a bulk action before anything is changed. */
export const bulkPage: Page = {
  menu: null,
  show: async context => {
    const name = previewedAction(context, bulkLabels);
    const until = parseTimestamp(context.query.get('until') ?? undefined) ?? context.now;
    return previewOf(context, await planForList(context, name, until));
  },
};

const sampleSize = 5;

/** @param error why the submitted form was rejected */
export async function previewOf(context: Context, plan: BulkPlan, error?: string): Promise<View> {
  const { name, list, until, next } = plan;
  const counts = await countsOf(context, plan);
  const { count, isMore } = counts;
  const title = bulkLabels[name](jobsText(count, isMore));
  if (count === 0) {
    return {
      title: 'No jobs to change',
      within: 'jobs',
      refresh: 0,
      body: next
        ? html`<p>
            No matches so far, but there are more jobs to search. ${searchFurtherLink(context, until, next)}
            ${backLink(context)}
          </p>`
        : html`<p>This action doesn’t apply to any of these jobs in their current state. ${backLink(context)}</p>`,
    };
  }

  const dependents = name === 'bulk-retry' && (await dependentsText(context, plan, counts));

  return {
    title: `${title}?`,
    within: 'jobs',
    refresh: 0,
    status: error === undefined ? 200 : 422,
    body: html`<div class="stack">
      ${error !== undefined && notice({ kind: 'bad', text: error })}
      ${list !== undefined && html`<p>${filterText(context, list)}</p>`}
      ${next && notice({ kind: 'plain', text: 'More jobs may match. The search continues after this batch.' })}
      <ul class="bare">
        ${[dependents, ...consequences(plan, counts)].map(text => text && html`<li>${text}</li>`)}
      </ul>
      ${await sampleTable(context, plan)} ${confirmation(context, plan, counts, title)}
    </div>`,
  };
}

/** It says "up to", because a job stays cancelled if it also depends on another one that has failed. */
async function dependentsText(context: Context, { name, targets }: BulkPlan, counts: BulkCounts): Promise<Content> {
  if (counts.isMore || counts.count > maxBatchSize) {
    return 'Dependent jobs that were cancelled as a result are requeued too.';
  }

  let count = 0;
  for (const target of targets) {
    // The dry run reads every job, which one count saves unless a parent's failure has cancelled some.
    const cancelled = await context.shown.count(target.scope, {
      states: ['cancelled'],
      reasons: ['cancelled_by_parent'],
    });
    if (cancelled.count === 0 && !cancelled.isMore) continue;

    count += (await applyBulkAction(context, name, target, { preview: true })).dependents ?? 0;
  }
  return (
    count > 0 &&
    html`<strong>This also requeues up to ${jobsText(count)}</strong> that a parent’s failure had cancelled.`
  );
}

function consequences({ name }: BulkPlan, { count, byState }: BulkCounts): Content[] {
  const { cancelled = 0, interrupted = 0, running = 0 } = byState;

  switch (name) {
    case 'bulk-retry':
      return [
        'Each job gets as many new attempts as it had when it was enqueued.',
        cancelled > 0 && 'Jobs with a failed or cancelled parent are skipped: retry the parent instead.',
        interrupted > 0 &&
          html`<strong>${jobsText(interrupted)} ${interrupted === 1 ? 'was' : 'were'} interrupted:</strong> the work may
            already have been completed.`,
      ].filter(Boolean);
    case 'bulk-cancel':
      return [
        'The jobs won’t start. Their dependent jobs are cancelled too.',
        running > 0 &&
          `${jobsText(running)} ${running === 1 ? 'is' : 'are'} running. A running job stops when its handler reacts to the abort signal.`,
      ].filter(Boolean);
    case 'bulk-purge':
      return [
        'The jobs are permanently deleted, with their payloads, results, steps and attempts. Parents of awaiting jobs are skipped.',
        count > maxBatchSize &&
          `Jobs are deleted in batches of ${maxBatchSize.toLocaleString('en')}, each with its own confirmation.`,
      ].filter(Boolean);
  }
}

async function sampleTable(context: Context, { name, targets }: BulkPlan): Promise<Html> {
  const pages = [];
  for (const { scope, filter } of targets.slice(0, sampleSize)) {
    // Finished jobs have an index by state and finish time, and may be far back by creation time.
    const order = name === 'bulk-cancel' ? undefined : 'ended';
    pages.push(await context.shown.list(scope, filter, { limit: sampleSize, order }));
  }

  return table({
    caption: 'Sample of the affected jobs',
    rows: pages.flatMap(({ jobs }) => jobs).slice(0, sampleSize),
    columns: [
      { label: 'Sample jobs', kind: 'main', cell: job => [jobName(job), subjectLink(job)] },
      { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
      { label: 'Details', kind: 'wide', cell: job => jobSummary(job, context) },
    ],
  }); // prettier-ignore
}

function confirmation(
  context: Context,
  { name, until, next, selected = [] }: BulkPlan,
  { count, isMore }: BulkCounts,
  label: string,
): Html {
  return confirmationForm({
    access: context.access,
    action: name,
    count,
    isMore,
    isPermanent: name === 'bulk-purge',
    fields: { until: until.toISOString(), next },
    buttons: html`${selected.map(job => html`<input type="hidden" name="job" value="${job}" />`)}
      <button class="button ${name === 'bulk-retry' ? 'primary' : 'danger'}">${label}</button> ${backLink(context)}`,
  });
}

function searchFurtherLink({ query }: Context, until: Date, next: string): Html {
  const href = linkWith(query, { until: until.toISOString(), further: next, told: null });
  return html`<a class="button" href="${href}">Search further</a>`;
}

function backLink({ query }: Context): Html {
  const href = linkWith(query, {
    page: 'jobs',
    do: null,
    match: null,
    until: null,
    further: null,
    told: null,
  });
  return html`<a class="button quiet" href="${href}">Back to jobs</a>`;
}
