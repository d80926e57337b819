import { findByTypedId } from '../../core/input/search.ts';
import type { StateCounts } from '../../index.ts';
import { encodeJobKey } from '../bulk-plan.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import {
  firstPageParams,
  jobListOf,
  listFields,
  scopeFields,
  type JobList,
  type ListField,
} from '../queries/job-list.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';
import { linkTo, linkWith, openedAtIn } from '../links.ts';
import { empty, notice, stateBadge, table, type Column, type Notice } from '../components/elements.ts';
import { selectionButtons, wholeListLinks } from '../components/job/bulk-buttons.ts';
import { filterForm } from '../components/job/job-filter.ts';
import { jobName, jobSummary } from '../components/job/job-summary.ts';
import { messageResults } from '../components/message-results.ts';
import { keySearchNote } from '../../admin/operator/queries/messages.ts';
import { scopeTabs, stateTabs } from '../components/tabs.ts';
import { age, time } from '../components/time.ts';
import { duration } from '../../admin/operator/format.ts';
import { subjectLink } from '../components/job/subject-link.ts';
import { withRowFacts, type RowFacts } from '../queries/job-rows.ts';
import { findJobs, type FoundJob, type FoundPage } from '../search/find-jobs.ts';
import type { Excerpt } from '../search/excerpts.ts';
import type { Context, Redirect, Page, View } from './page.ts';
import { usedAttempts } from '../../admin/operator/queries/job.ts';

/** The job list. The selected tab (`view`) and all filters are encoded in the URL. */
export const jobsPage: Page = {
  menu: 'Jobs',
  description: 'Browse and filter jobs',
  show: async context => {
    const find = context.query.get('find')?.trim();
    return find ? searchRedirect(context, find) : listView(context);
  },
};

/** Handles the search box: an id that identifies one job opens it, and anything else becomes a text search. */
async function searchRedirect({ shown, query }: Context, text: string): Promise<Redirect> {
  const [job, ...others] = await findByTypedId(text, id => shown.find(id));

  return job !== undefined && others.length === 0
    ? { to: { page: 'job', scope: job.scope, id: job.id } }
    : { to: { page: 'jobs', scope: query.get('scope'), text } };
}

async function listView(context: Context): Promise<View> {
  const { query } = context;
  const list = jobListOf(context);
  const page = await pageOf(context, list);
  const jobs = await withRowFacts(context, page?.jobs ?? []);
  const counts = page && (await countsOf(context, list));
  const messages = await messagesOf(context, list);
  const tools = page && [
    messagesLink(context, list),
    groupsLink(query, list),
    !page.hasTimedOut && wholeListLinks(context, list),
  ];
  const explainsKeys =
    messages !== null && !messages.tables && jobs.length === 0 && (await context.shown.messages().hasReceived());
  const title = messages?.tables ? 'Messages and jobs' : 'Jobs';
  const filters = html`${
    messages?.tables &&
    html`<div data-live="messages">${messages.tables} ${messages.reach}</div>
      <div class="heading pager">
        <h2>Jobs</h2>
        <div class="tools">${tools}</div>
      </div>`
  }
  ${scopeTabs(context, list.scope)} ${stateTabs(query, list.name, counts)}
  ${list.view.about !== undefined && html`<p class="about quiet">${list.view.about}</p>`}
  ${filterForm(context, list, jobs)}`;
  if (page === null) {
    return { title, status: 503, refresh: 0, body: html`${filters} ${notice(timeoutNotice)}` };
  }

  return {
    title,
    tools: !messages?.tables && tools,
    ...(list.filter.text !== undefined && { refresh: page.hasTimedOut ? 0 : searchRefreshSeconds }),
    body: html`
      ${filters} ${page.hasTimedOut && notice(incompleteNotice)}
      <p class="news" data-live="news">${!query.has('cursor') && newJobsLink(context, jobs)}</p>
      ${jobs.length === 0 ? emptyState(context, page) : selectionButtons(context, list, tableOf(context, list, jobs))}
      ${explainsKeys && html`<p class="pager quiet">${keySearchNote}</p>`}
      ${jobs.length === 0 && searchSuggestions(query)} ${pager(query, list, page, jobs.length)}
      ${!messages?.tables && messages?.reach}
    `,
  };
}

const maxMessagesShown = 10;

/** The messages that match a text search. The other filters don't apply to messages, so they leave them out. */
async function messagesOf(context: Context, { name, filter: { text } }: JobList) {
  const { query, access } = context;
  const isNarrowed = [...listFields, 'cursor'].some(field => field !== 'text' && field !== 'view' && query.get(field));

  return text === undefined || name !== 'all' || isNarrowed || !access.mayOpen('messages')
    ? null
    : messageResults(context, text, maxMessagesShown);
}

function messagesLink({ access }: Context, { filter: { subject } }: JobList): Content {
  const href = linkTo({ page: 'messages', text: subject });
  return (
    subject !== undefined && access.mayOpen('messages') && html`<a class="button" href="${href}">Find messages</a>`
  );
}

/** Leads from a subject's failed jobs to their groups. */
function groupsLink(query: URLSearchParams, { name, scope, filter }: JobList): Content {
  const href = linkTo({
    page: 'failed',
    ...scopeFields(scope),
    subject: query.get('subject'),
    within: query.get('within') || null,
  });
  return name === 'failed' && filter.subject !== undefined && html`<a class="button" href="${href}">Group by error</a>`;
}

/** Each refresh of a search scans thousands of payloads again. */
const searchRefreshSeconds = 30;

const incompleteNotice: Notice = {
  kind: 'warn',
  text: 'Part of the search timed out, so more jobs may match. Filter by subject, queue, definition or a shorter time range.',
};

const timeoutNotice: Notice = {
  kind: 'warn',
  text: 'The search timed out. Filter by queue, definition or a shorter time range, or try again later.',
};

/** Returns null if the search timed out without finding a job. */
async function pageOf(context: Context, { scope, filter, view }: JobList): Promise<FoundPage | null> {
  const page = await findJobs(context, { scope, filter, order: view.order, cursor: context.query.get('cursor') });
  return page.hasTimedOut && page.jobs.length === 0 ? null : page;
}

/** No index narrows these filters by state, and a count by text would reveal redacted values. */
const uncountedFields: readonly ListField[] = [
  'reason',
  'recurring',
  'batch',
  'subject',
  'label',
  'text',
  'within',
  'from',
  'before',
  'group',
];

/** The counts for the tabs. Null if they wouldn't be those of the list, or if the query timed out. */
async function countsOf({ query, shown, now }: Context, { scope, filter }: JobList): Promise<StateCounts | null> {
  return uncountedFields.some(field => query.get(field)?.trim())
    ? null
    : nullIfTooSlow(shown.countByState(scope, filter, now));
}

type Row = FoundJob & RowFacts;

function tableOf(context: Context, { view, scope }: JobList, jobs: readonly Row[]): Html {
  const { now } = context;
  const timeColumn = {
    created: { label: 'Created', at: (job: FoundJob) => job.createdAt },
    ended: { label: 'Finished', at: (job: FoundJob) => job.finishedAt ?? job.createdAt },
    due: { label: 'Due', at: (job: FoundJob) => job.nextRunAt },
  }[view.order];
  const hasRun = view.states?.some(state => ['running', 'succeeded', 'failed'].includes(state)) ?? true;
  const columns: ReadonlyArray<Column<Row>> = [
    { label: 'Select', kind: 'pick', cell: checkbox },
    { label: 'Job', kind: 'main', cell: job => [jobName(job, scope), subjectLink(job)] },
    { label: 'State', kind: 'small', cell: ({ state }) => stateBadge(state) },
    {
      label: 'Attempts',
      kind: 'number',
      cell: job => `${usedAttempts(job)} / ${job.maxAttempts}`,
    },
    {
      label: 'Details',
      kind: 'wide',
      cell: job => {
        const summary = view.order === 'due' && job.failureCount === 0 ? null : jobSummary(job, context);
        const details = signalText(job, now) ?? summary;
        return job.excerpt === undefined ? details : [excerptOf(job.excerpt), details];
      },
    },
    ...(hasRun ? [{ label: 'Duration', kind: 'number', cell: job => runTimeOf(job, now) } satisfies Column<Row>] : []),
    { label: timeColumn.label, kind: 'small', cell: job => age(timeColumn.at(job), now) },
  ];

  return table({ caption: 'Jobs', columns, rows: jobs, rowKey: ({ scope, id }) => `job ${scope} ${id}` });
}

function signalText({ signal, nextRunAt }: Row, now: Date): Content {
  return (
    signal &&
    html`Waiting for signal <span class="id">${untrustedText(signal)}</span>
      <span class="sub">Times out ${age(nextRunAt, now)}</span>`
  );
}

function excerptOf({ label, before, found, after }: Excerpt): Html {
  const text = [untrustedText(before), html`<mark>${untrustedText(found)}</mark>`, untrustedText(after)];
  return html`<span class="excerpt"><span class="quiet">${label}</span> <code>${text}</code></span>`;
}

/** How long the last attempt took, or the current one has been running. */
function runTimeOf(job: FoundJob, now: Date): Content {
  const { state, startedAt, finishedAt, changedBy, failureCount, attemptCount } = job;
  // A job that is cancelled, interrupted or marked as succeeded can finish long after its handler stopped.
  const mayBeMarked = changedBy !== null || failureCount >= attemptCount;
  const hasEndedWithAttempt = state === 'failed' || (state === 'succeeded' && !mayBeMarked);
  const end = state === 'running' ? now : hasEndedWithAttempt && finishedAt;
  return startedAt && end && duration(Math.max(0, end.getTime() - startedAt.getTime()));
}

function checkbox(job: FoundJob): Content {
  return html`<input type="checkbox" name="job" value="${encodeJobKey(job)}" aria-label="Select ${job.id}" />`;
}

/**
 * A refresh link with the number of jobs created or finished since the page was opened.
 * Inserting their rows instead would shift the rows that the user is reading.
 */
function newJobsLink({ query }: Context, jobs: readonly FoundJob[]): Content {
  const since = new Date(openedAtIn(query) ?? '');
  const count = jobs.filter(({ createdAt, finishedAt }) => (finishedAt ?? createdAt) > since).length;
  if (count === 0) {
    return null;
  }

  const shownCount = count === jobs.length ? `${count} or more` : count;
  return html`<a class="button" href="${linkWith(query, firstPageParams)}"
    >${shownCount} new ${shownCount === 1 ? 'job' : 'jobs'} · Refresh</a
  >`;
}

function pager(query: URLSearchParams, { view }: JobList, { next, searchedTo }: FoundPage, count: number): Html {
  const verb = { created: 'were created', ended: 'finished', due: 'are due' }[view.order];
  const nextHref = next !== null && linkWith(query, { ...firstPageParams, cursor: next });

  return html`<nav class="pager row" aria-label="More jobs">
    ${searchedTo !== null && html`<span>${count} found among the jobs that ${verb} ${view.order === 'due' ? 'until' : 'since'} ${time(searchedTo)}</span>`}
    ${nextHref !== false && html`<a class="button" href="${nextHref}">${searchedTo === null ? 'Next page' : 'Search further'}</a>`}
    ${query.has('cursor') && html`<a class="button quiet" href="${linkWith(query, firstPageParams)}">First page</a>`}
  </nav>`;
}

function emptyState({ query, access }: Context, { searchedTo, next }: FoundPage): Html {
  if (query.get('text')?.trim()) {
    return empty({
      title: next === null ? 'No matching jobs' : 'No matches so far',
      text: access.mayReadPayloads ? searchHelp : restrictedHelp,
    });
  }
  if (searchedTo !== null) {
    return html``;
  }
  if (query.get('subject')?.trim()) {
    return empty({
      title: 'No matching jobs',
      text: 'A subject must match exactly.',
    });
  }
  if ([...query.keys()].some(field => field !== 'page' && field !== 'view') || query.get('view') !== null) {
    return empty({ title: 'No matching jobs', text: 'No job matches this view and its filters.' });
  }

  return empty({
    title: 'No jobs yet',
    text: 'Jobs appear here from the moment they are enqueued until their retention period ends.',
    code: `const sendMail = defineJob<{ to: string }>()({ name: 'mail.send' });\n\nawait jobs.submit(sendMail.create({ to: 'ada@example.org' }));`,
  });
}

const searchHelp = html`Search for a subject (<code>order:42</code>), for a field with its whole value (<code
    >customerId=42</code
  >
  or <code>"customerId": 42</code>), or for any part of an ID, an error, a payload or metadata. Results, logs and masked
  payload values aren’t searched.`;

const restrictedHelp = html`Search for any part of an ID, or for the whole name of a definition. Other texts require the
  permission <code>mayReadPayloads</code>.`;

/** Suggests other searches when nothing matched: `77` for `Order #77`, or a definition name without its version. */
function searchSuggestions(query: URLSearchParams): Content {
  const text = query.get('text')?.trim() ?? '';
  const name = query.get('name')?.trim() ?? '';
  const number = /\d+/.exec(text)?.[0] ?? text;
  const link = (field: string, value: string) =>
    html` <a class="chip" href="${linkWith(query, { [field]: value, cursor: null, told: null })}"
      >${untrustedText(value)}</a
    >`;
  const links = [
    ...(number === text ? [] : [link('text', number)]),
    ...(name.lastIndexOf('@') > 0 ? [link('name', name.slice(0, name.lastIndexOf('@')))] : []),
  ];

  return links.length > 0 && html`<p class="row pager">Try ${links}</p>`;
}
