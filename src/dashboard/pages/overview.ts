import type { Overview } from '../../index.ts';
import { alertsFor, type Alert } from './overview-alerts.ts';
import { html, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { empty } from '../components/empty-state.ts';
import { stateTiles } from '../components/job/state-tabs.ts';
import { numberText } from '../components/number.ts';
import { queueTable } from '../components/queue-table.ts';
import { throughput } from '../components/throughput.ts';
import { nullIfTooSlow } from '../queries/null-if-too-slow.ts';
import { queueRows, runningIn, type QueueRow } from '../queries/queue-rows.ts';
import { sharedQuery } from '../queries/shared-query.ts';
import { stateCountsIn } from '../queries/state-counts.ts';
import { statisticsIn } from '../queries/statistics.ts';
import type { Context, Page } from './page.ts';

const read = sharedQuery(async (jobs, { options: { maxLag }, now }) => {
  const overview = await jobs.admin.overview(maxLag === undefined ? {} : { maxLag });
  if (overview.problems.some(({ code }) => code === 'schema_missing')) {
    return { overview, rows: null, counts: null, statistics: null };
  }

  const rows = queueRows(overview.lanes, { ...overview, running: await runningIn(jobs) });
  const counts = await nullIfTooSlow(stateCountsIn(jobs.admin, {}, now));
  return { overview, rows, counts, statistics: await statisticsIn(jobs, now) };
});

/** The start page: current problems, throughput and queues. Its heading is the number of problems. */
export const overviewPage: Page = {
  menu: 'Overview',
  description: 'Overview',
  show: async context => {
    const { overview, rows, counts, statistics } = await read(context);
    const alerts = alertsFor(overview, context.options, context.now);

    return {
      title: headingFor(alerts),
      body: html`<div class="stack">
        <div data-live="concerns">${alerts.length === 0 ? noProblems : listOf(alerts)}</div>
        ${counts !== null && stateTiles(counts)}
        <div data-live="statistics">${statistics !== null && throughput(statistics, context.now)}</div>
        <section data-live="queues">
          ${
            rows !== null &&
            html`<h2 class="over">Queues</h2>
              ${queuesOf(context, rows)} ${overview.limitKeys && limitKeysOf(overview.limitKeys)}`
          }
        </section>
      </div>`,
    };
  },
};

function headingFor({ length }: readonly Alert[]): string {
  if (length === 0) {
    return 'No problems found';
  }

  return length === 1 ? '1 problem needs attention' : `${length} problems need attention`;
}

const maxQueuesShown = 25;

function queuesOf(context: Context, rows: readonly QueueRow[]): Html {
  if (rows.length === 0) {
    return idle;
  }
  if (rows.length <= maxQueuesShown) {
    return queueTable(context, rows);
  }

  return html`${queueTable(context, [...rows].sort((a, b) => b.due - a.due).slice(0, maxQueuesShown))}
    <p class="pager">
      Showing the queues with the most due jobs.
      <a href="${linkTo({ page: 'queues' })}">All ${numberText(rows.length)} queues</a>
    </p>`;
}

function limitKeysOf({ full, paused, isMore }: NonNullable<Overview['limitKeys']>): Html {
  const counts = `${isMore ? 'at least ' : ''}${numberText(full)} full, ${numberText(paused)} paused`;
  return html`<p class="pager"><a href="${linkTo({ page: 'limits' })}">Limit keys: ${counts}</a></p>`;
}

function listOf(alerts: readonly Alert[]): Html {
  return html`<ul class="concerns card">
    ${alerts.map(({ kind, text, href, label }) => html`<li class="concern-${kind}"><span>${text}</span> <a class="button" href="${href}">${label}</a></li>`)}
  </ul>`; // prettier-ignore
}

const noProblems = html`<p class="quiet">
  No job has failed in the last 24 hours, and every queued job has an executor that handles it.
</p>`;

const idle = empty({
  title: 'No queued or running jobs',
  text: 'Queues appear here while they have queued or running jobs.',
});
