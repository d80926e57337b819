import { attentionOf, type Concern } from '../attention.ts';
import { html, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { empty } from '../parts/empty.ts';
import { numberText } from '../parts/number.ts';
import { queueTable } from '../parts/queue-table.ts';
import { throughput } from '../parts/throughput.ts';
import { queueRows, runningIn, type QueueRow } from '../queue-rows.ts';
import { sharedRead } from '../shared-read.ts';
import { statisticsIn } from '../statistics.ts';
import type { Context, Page } from './page.ts';

const read = sharedRead(async (jobs, { options: { maxLag }, now }) => {
  const overview = await jobs.admin.overview(maxLag === undefined ? {} : { maxLag });
  if (overview.problems.some(({ code }) => code === 'schema_missing')) {
    return { overview, rows: null, statistics: null };
  }

  const rows = queueRows(overview.lanes, { ...overview, running: await runningIn(jobs) });
  return { overview, rows, statistics: await statisticsIn(jobs, now) };
});

/** The page's heading states how many problems there are. */
export const overviewPage: Page = {
  menu: 'Overview',
  question: 'Overview',
  show: async context => {
    const { overview, rows, statistics } = await read(context);
    const concerns = attentionOf(overview, context.options, context.now);

    return {
      title: answerOf(concerns),
      body: html`<div class="stack">
        <div data-live="concerns">${concerns.length === 0 ? fine : listOf(concerns)}</div>
        <div data-live="statistics">${statistics !== null && throughput(statistics, context.now)}</div>
        <section data-live="queues">
          ${
            rows !== null &&
            html`<h2 class="over">Queues</h2>
              ${queuesOf(context, rows)}`
          }
        </section>
      </div>`,
    };
  },
};

function answerOf({ length }: readonly Concern[]): string {
  if (length === 0) {
    return 'No problems found';
  }

  return length === 1 ? '1 problem needs attention' : `${length} problems need attention`;
}

const shownQueues = 25;

function queuesOf(context: Context, rows: readonly QueueRow[]): Html {
  if (rows.length === 0) {
    return idle;
  }
  if (rows.length <= shownQueues) {
    return queueTable(context, rows);
  }

  return html`${queueTable(context, [...rows].sort((a, b) => b.due - a.due).slice(0, shownQueues))}
    <p class="pager">
      Showing the queues with the most due jobs.
      <a href="${linkTo({ page: 'queues' })}">All ${numberText(rows.length)} queues</a>
    </p>`;
}

function listOf(concerns: readonly Concern[]): Html {
  return html`<ul class="concerns card">
    ${concerns.map(({ kind, text, href, label }) => html`<li class="concern-${kind}"><span>${text}</span> <a class="button" href="${href}">${label}</a></li>`)}
  </ul>`; // prettier-ignore
}

const fine = html`<p class="quiet">
  No job has failed in the last 24 hours, and every queued job has an executor that handles it.
</p>`;

const idle = empty({
  title: 'No queued or running jobs',
  text: 'Queues appear here while they have queued or running jobs.',
});
