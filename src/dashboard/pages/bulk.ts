import { countsOf, type Counted } from '../bulk-changes.ts';
import { maxAtOnce, plannedForList, type Part, type Planned } from '../bulk-selection.ts';
import { html, shown, type Content, type Html } from '../html.ts';
import { instantIn } from '../job-list.ts';
import { linkTo, linkWith } from '../links.ts';
import { stateBadge } from '../parts/badge.ts';
import { bulkLabels, type BulkName } from '../parts/bulk-buttons.ts';
import { actionForm, field } from '../parts/form.ts';
import { filterText } from '../parts/job-filter.ts';
import { jobNote } from '../parts/job-note.ts';
import { notice } from '../parts/notice.ts';
import { jobsText } from '../parts/number.ts';
import { table } from '../parts/table.ts';
import { BadRequestError, ForbiddenError } from '../refusals.ts';
import type { Context, Page, View } from './page.ts';

/** Previews a bulk action before anything is changed. */
export const bulkPage: Page = {
  menu: null,
  show: async context => {
    const name = context.query.get('do') ?? '';
    if (!Object.hasOwn(bulkLabels, name)) {
      throw new BadRequestError('Unknown action.');
    }
    if (!context.access.mayDo(name as BulkName)) {
      throw new ForbiddenError();
    }

    const until = instantIn(context.query.get('until') ?? undefined) ?? context.now;
    return previewOf(context, await plannedForList(context, name as BulkName, until));
  },
};

const examples = 5;
/** Above this many jobs, the user must type the count to confirm. */
const manyJobs = 100;

/** @param error why the submitted form was rejected */
export async function previewOf(context: Context, planned: Planned, error?: string): Promise<View> {
  const { name, list, until, next } = planned;
  const counts = await countsOf(context, planned);
  const { count, isMore } = counts;
  const title = bulkLabels[name](jobsText(count, isMore));
  if (count === 0) {
    return {
      title: 'No jobs to change',
      within: 'jobs',
      refresh: 0,
      body: next
        ? html`<p>
            No matches so far, but there are more jobs to search. ${further(context, until, next)} ${back(context)}
          </p>`
        : html`<p>This action doesn’t apply to any of these jobs in their current state. ${back(context)}</p>`,
    };
  }

  return {
    title: `${title}?`,
    within: 'jobs',
    refresh: 0,
    status: error === undefined ? 200 : 422,
    body: html`<div class="stack">
      ${error !== undefined && notice({ kind: 'bad', text: error })}
      ${list !== undefined && html`<p>${filterText(context.query, list)}</p>`}
      ${next && notice({ kind: 'plain', text: 'More jobs may contain this text. The search continues after this batch.' })}
      <ul class="bare">
        ${consequences(name, counts).map(text => html`<li>${text}</li>`)}
      </ul>
      ${await examplesOf(context, planned.parts)} ${confirmation(context, planned, counts, title)}
    </div>`,
  };
}

function consequences(name: BulkName, { count, byState }: Counted): Content[] {
  const { cancelled = 0, interrupted = 0, running = 0 } = byState;

  switch (name) {
    case 'bulk-retry':
      return [
        'Each job gets as many new attempts as it had when it was enqueued. Dependent jobs that were cancelled as a result are requeued too.',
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
        'The jobs are permanently deleted, with their payloads, attempts and errors. Jobs that others depend on are skipped.',
        count > maxAtOnce &&
          `Jobs are deleted in batches of ${maxAtOnce.toLocaleString('en')}, each with its own confirmation.`,
      ].filter(Boolean);
  }
}

async function examplesOf(context: Context, parts: readonly Part[]): Promise<Html> {
  const pages = [];
  for (const { scope, filter } of parts.slice(0, examples)) {
    pages.push(await context.reach.list(scope, filter, { limit: examples }));
  }

  return table({
    caption: 'Sample of the affected jobs',
    rows: pages.flatMap(({ jobs }) => jobs).slice(0, examples),
    columns: [
      { label: 'Sample jobs', kind: 'main', cell: ({ scope, id, name, queue }) => html`<a class="id" href="${linkTo({ page: 'job', scope, id })}">${shown(id)}</a>
        <span class="sub">${scope !== '' && html`${shown(scope)} · `}${shown(name)} · ${shown(queue)}</span>` },
      { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
      { label: 'Details', kind: 'wide', cell: job => jobNote(job, context) },
    ],
  }); // prettier-ignore
}

function confirmation(
  context: Context,
  { name, until, next, ticked = [] }: Planned,
  { count, isMore }: Counted,
  label: string,
): Html {
  const isTyped = name === 'bulk-purge' || count > manyJobs;

  return actionForm({
    access: context.access,
    action: name,
    className: 'card stack',
    fields: {
      until: until.toISOString(),
      next,
      most: isMore ? null : count,
      count: isTyped ? count : null,
      confirmed: 'yes',
    },
    content: html` ${ticked.map(job => html`<input type="hidden" name="job" value="${job}" />`)}
      ${isTyped && field({ label: `To confirm, type the number ${count}`, input: html`<input name="typed" inputmode="numeric" autocomplete="off" required pattern="\\s*${count}\\s*" />` })}
      <div class="row">
        <button class="button ${name === 'bulk-retry' ? 'primary' : 'danger'}">${label}</button> ${back(context)}
      </div>`,
  });
}

function further({ query }: Context, until: Date, next: string): Html {
  const href = linkWith(query, { until: until.toISOString(), further: next, told: null, n: null });
  return html`<a class="button" href="${href}">Search further</a>`;
}

function back({ query }: Context): Html {
  const href = linkWith(query, { page: 'jobs', do: null, until: null, further: null, told: null, n: null, left: null });
  return html`<a class="button quiet" href="${href}">Back to jobs</a>`;
}
