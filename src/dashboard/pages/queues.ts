import { html } from '../html.ts';
import { linkTo } from '../links.ts';
import { dropdown, empty } from '../components/elements.ts';
import { actionButton, actionForm, field } from '../components/form.ts';
import { queueTable } from '../components/queue-table.ts';
import { lanesIn, queueLoads, queueRows, statisticsIn, type QueueRow } from '../queries/queues.ts';
import { sharedQuery } from '../queries/shared-query.ts';
import type { Context, Page } from './page.ts';

/**
 * Reads the table's rows. They include idle queues that an executor (worker) lists or that ran jobs in the last three
 * hours, so that an operator can pause one before it gets jobs.
 */
const read = sharedQuery(async context => {
  const loads = await queueLoads(context.shown);
  const served = loads.executors.flatMap(({ queues }) => queues ?? []);
  const ran = (await statisticsIn(context))?.definitions.flatMap(({ queue }) => queue ?? []) ?? [];

  return queueRows(await lanesIn(context), loads, [...served, ...ran]);
});

const pageSize = 200;

export const queuesPage: Page = {
  menu: 'Queues',
  description: 'Backlog, pause state and concurrency limit of each queue',
  show: async context => {
    const from = context.query.get('from') ?? '';
    const following = (await read(context)).filter(({ name }) => name >= from);
    const [rows, next] = [following.slice(0, pageSize), following[pageSize]];
    const buttons = { label: 'Actions', kind: 'actions', cell: (row: QueueRow) => buttonsFor(context, row) } as const;

    return {
      title: 'Queues',
      tools: context.access.mayDo('pause-queue') && pauseByName(context),
      body: html`<div data-live="queues">
        ${rows.length === 0 ? emptyState : queueTable(context, rows, context.access.mayDo('pause-queue') ? [buttons] : [])}
        ${next && html`<nav class="pager" aria-label="More queues"><a class="button" href="${linkTo({ page: 'queues', from: next.name })}">Next page</a></nav>`}
      </div>`,
    };
  },
};

function buttonsFor({ access }: Context, { name, settings }: QueueRow) {
  const isPaused = settings?.isPaused === true;
  const limitField = field({
    label: 'Concurrency limit',
    hint: 'Maximum running jobs across all processes. Leave empty for no limit',
    input: html`<input name="cap" type="number" min="1" max="2147483647" value="${settings?.maxRunning}" />`,
  });

  return html`<div class="row">
    ${
      isPaused
        ? actionButton({ access, action: 'resume-queue', label: 'Resume', fields: { queue: name } })
        : actionButton({ access, action: 'pause-queue', label: 'Pause', fields: { queue: name } })
    }
    ${dropdown(
      'Set limit…',
      'plain',
      actionForm({
        access,
        action: 'limit-queue',
        className: 'stack',
        fields: { queue: name, seen: settings?.maxRunning ?? '' },
        content: html`${limitField} <button class="button primary">Save limit</button>`,
      }),
    )}
  </div>`;
}

/**
 * Pauses a queue by name. The list can't be complete, because an executor (worker) that processes all queues registers
 * no queue names.
 */
function pauseByName({ access }: Context) {
  const name = field({
    label: 'Queue name',
    hint: 'Queues that have been idle for hours aren’t listed. Enter the exact name that your jobs use',
    input: html`<input name="typed" required maxlength="255" autocomplete="off" spellcheck="false" />`,
  });

  return dropdown(
    'Pause another queue…',
    'plain',
    actionForm({
      access,
      action: 'pause-queue',
      className: 'stack',
      content: html`${name} <button class="button primary">Pause</button>`,
    }),
  );
}

const emptyState = empty({
  title: 'No queued or running jobs',
  text: 'A queue appears here if it has queued or running jobs, an executor lists it, or it was ever paused or given a concurrency limit.',
  code: `await jobs.queues.limit('billing', 20);\nawait jobs.queues.pause('reports', { actor: 'ann' });`,
});
