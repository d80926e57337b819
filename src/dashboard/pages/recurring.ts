import type { RecurringSnapshot } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { scopeFields } from '../queries/job-list.ts';
import { linkTo, linkWith } from '../links.ts';
import { badge, empty, stateBadge, table } from '../components/elements.ts';
import { actionButton } from '../components/form.ts';
import { age, time } from '../components/time.ts';
import type { Context, Page } from './page.ts';

export const recurringPage: Page = {
  menu: 'Recurring',
  description: 'Cron schedules and intervals with their next and last run',
  show: async context => {
    const { recurring, next } = await recurringIn(context);
    const undeclared = await undeclaredAmong(recurring, context);

    return {
      title: 'Recurring jobs',
      body: html`<div data-live="recurring">${recurring.length === 0 ? emptyState : tableOf(context, recurring, undeclared)}</div>
        <p class="pager quiet">“Run now” doesn’t change the next run. Edit schedules in the application’s code: its next startup would overwrite a change made here.</p>
        ${next !== null && html`<nav class="pager" aria-label="More recurring jobs"><a class="button" href="${linkWith(context.query, { cursor: next, told: null })}">Next page</a></nav>`}`, // prettier-ignore
    };
  },
};

const occurrences = 5;

interface Listed {
  readonly recurring: readonly RecurringSnapshot[];
  readonly next: string | null;
}

async function recurringIn({ access, shown, query }: Context): Promise<Listed> {
  if (access.scopes === 'all') {
    const cursor = query.get('cursor');
    return shown.recurring(null, { occurrences, ...(cursor !== null && { cursor }) });
  }

  const recurring = [];
  for (const scope of access.scopes) {
    recurring.push(...(await shown.recurring(scope, { occurrences })).recurring);
  }
  return { recurring, next: null };
}

/** The declared schedules that no active executor fires. Only users with access to all scopes may read executors. */
async function undeclaredAmong(
  recurring: readonly RecurringSnapshot[],
  { access, shown }: Context,
): Promise<RecurringSnapshot[]> {
  const declared = recurring.filter(({ isDeclared, isPaused }) => isDeclared && !isPaused);
  if (declared.length === 0 || access.scopes !== 'all') {
    return [];
  }

  const executors = await shown.executors();
  return declared.filter(({ id }) => !executors.some(({ schedules }) => schedules?.includes(id)));
}

function tableOf(context: Context, rows: readonly RecurringSnapshot[], undeclared: readonly RecurringSnapshot[]): Html {
  return table({
    caption: 'Recurring jobs',
    rows,
    columns: [
      { label: 'Recurring job', kind: 'main', cell: nameOf },
      { label: 'Schedule', kind: 'small', cell: scheduleOf },
      { label: 'Next run', kind: 'wide', cell: job => (undeclared.includes(job) ? undeclaredNote : nextOf(job, context.now)) },
      { label: 'Last run', kind: 'small', cell: job => lastOf(job, context.now) },
      { label: 'Actions', kind: 'actions', cell: job => buttonsFor(context, job) },
    ],
  }); // prettier-ignore
}

function nameOf({ scope, id, name, version, queue }: RecurringSnapshot): Html {
  const href = linkTo({ page: 'jobs', ...scopeFields(scope), recurring: id });
  return html`<a class="id" href="${href}">${untrustedText(id)}</a>
    <span class="sub">${scope !== '' && html`${untrustedText(scope)} · `}${untrustedText(`${name}@${version}`)} · ${untrustedText(queue)}</span>`; // prettier-ignore
}

function scheduleOf({ cron, every, timeZone }: RecurringSnapshot): Html {
  const interval = every?.replace(/(\d+)(\D)/g, ' $1 $2').replace('m', 'min');
  const schedule = interval === undefined ? html`<code>${untrustedText(cron)}</code>` : `every${interval}`;

  // The next run is shown in this time zone, also for an interval.
  return html`${schedule} <span class="sub">${untrustedText(timeZone)}</span>`;
}

const undeclaredNote = html`${badge('inactive', 'warn')} <span class="sub">No running executor declares it.</span>`;

function nextOf({ isPaused, occurrences: [first, ...others], timeZone }: RecurringSnapshot, now: Date): Content {
  if (isPaused) {
    return badge('paused', 'warn');
  }
  if (first === undefined) {
    return html`${badge('never', 'bad')}
      <span class="sub">The cron expression is invalid or has no future occurrence.</span>`;
  }

  return html`<details class="fires">
    <summary>${age(first, now, { takesFocus: false })} <span class="quiet">· ${zonedTime(first, timeZone)}</span></summary>
    <ol>
      ${[first, ...others].map(at => html`<li>${zonedTime(at, timeZone)} <span class="quiet">${untrustedText(timeZone)} · ${time(at)}</span></li>`)}
    </ol>
  </details>`; // prettier-ignore
}

function lastOf({ scope, lastState, lastJobId, lastFireAt }: RecurringSnapshot, now: Date): Content {
  if (lastFireAt === null && lastState === null) {
    return html`<span class="quiet">no runs yet</span>`;
  }

  const state = lastState === null ? html`<span class="quiet">job deleted</span>` : stateBadge(lastState);
  return html`${lastJobId === null ? state : html`<a class="plain" href="${linkTo({ page: 'job', scope, id: lastJobId })}">${state}</a>`}
    ${lastFireAt !== null && html`<span class="sub">${age(lastFireAt, now)}</span>`}`; // prettier-ignore
}

function buttonsFor({ access }: Context, { scope, id, isPaused, lastJobId }: RecurringSnapshot): Html {
  const fields = { scope, id };
  return html`<div class="row">
    ${actionButton({ access, action: 'run-recurring', label: 'Run now', fields: { ...fields, lastJob: lastJobId ?? '' } })}
    ${
      isPaused
        ? actionButton({ access, action: 'resume-recurring', label: 'Resume', fields })
        : actionButton({ access, action: 'pause-recurring', label: 'Pause', fields })
    }
  </div>`;
}

const emptyState = empty({
  title: 'No recurring jobs',
  text: 'Jobs that run on a cron schedule or at an interval appear here.',
  code: `await jobs.recurring.upsert('nightly-report', {\n  cron: '0 3 * * *',\n  timeZone: 'Europe/Berlin',\n  job: buildReport.create({}, { id: 'nightly-report' }),\n});`,
});

/** Formats a time in a time zone: `Fri 25 Dec, 03:00`. Returns null if this process doesn't know the zone. */
function zonedTime(at: Date, timeZone: string): Html | null {
  const hasSeconds = at.getUTCSeconds() !== 0;
  try {
    const text = new Intl.DateTimeFormat('en-GB', {
      timeZone,
      weekday: 'short',
      day: 'numeric',
      month: 'short',
      hour: '2-digit',
      minute: '2-digit',
      ...(hasSeconds && { second: '2-digit' }),
    }).format(at);
    return html`${text.replace(', ', ' ')}`;
  } catch {
    return null;
  }
}
