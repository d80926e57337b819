import type { ExecutorSnapshot, UnknownJobs } from '../../index.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { badge, empty, jobsText, table } from '../components/elements.ts';
import { numberText } from '../../admin/operator/format.ts';
import { age } from '../components/time.ts';
import { sharedQuery } from '../queries/shared-query.ts';
import type { Page } from './page.ts';

const read = sharedQuery(async ({ shown }) => {
  const executors = await shown.executors();
  return { executors, unserved: await shown.unserved(executors) };
});

export const executorsPage: Page = {
  menu: 'Executors',
  description: 'Active executors (workers) and jobs that no executor handles',
  show: async context => {
    const { executors, unserved } = await read(context);

    return {
      title: 'Executors',
      body: html`<div class="stack" data-live="executors">
        ${unserved.length > 0 && unservedTable(unserved, executors)}
        <section>
          ${unserved.length > 0 && executors.length > 0 && html`<h2 class="over">Active</h2>`}
          ${executors.length === 0 ? emptyState : executorTable(executors, context.now)}
        </section>
      </div>`,
    };
  },
};

function unservedTable(unserved: readonly UnknownJobs[], executors: readonly ExecutorSnapshot[]): Html {
  return html`<section>
    <h2 class="over">Unhandled jobs</h2>
    ${table({
      caption: 'Jobs that no executor handles',
      rows: unserved,
      columns: [
        { label: 'Definition', kind: 'main', cell: ({ name, version }) => untrustedText(`${name}@${version}`) },
        { label: 'Queue', cell: ({ queue }) => untrustedText(queue) },
        { label: 'Waiting', kind: 'small', cell: ({ queue, name, queued, isMore }) =>
          html`<a href="${linkTo({ page: 'jobs', view: 'waiting', queue, name })}">${jobsText(queued, isMore)}</a>` },
        { label: 'Schedules', kind: 'small', cell: ({ schedules = 0 }) => numberText(schedules) },
        { label: 'How to fix', kind: 'wide', cell: jobs => fixText(jobs, executors) },
      ],
    })}
  </section>`; // prettier-ignore
}

function fixText({ name, version, queue, isRefused }: UnknownJobs, executors: readonly ExecutorSnapshot[]): Content {
  if (executors.length === 0) {
    return 'No executor is active. Start one.';
  }
  if (isRefused) {
    return 'The definition refuses the payload of these schedules: upsert them again.';
  }
  const others = executors
    .flatMap(({ definitions }) => definitions ?? [])
    .filter(definition => definition.name === name)
    .map(definition => definition.version);

  if (others.includes(version)) {
    return html`The executors with this handler don’t process queue ${untrustedText(queue)}: add it to their
      <code>queues</code> option.`;
  }
  return others.length > 0
    ? html`Handlers exist for version ${untrustedText([...new Set(others)].join(', '))} only: add one for version
      ${untrustedText(version)}.`
    : html`Add a handler for this job to an executor.`;
}

function executorTable(executors: readonly ExecutorSnapshot[], now: Date): Html {
  return table({
    caption: 'Active executors',
    rows: executors,
    columns: [
      { label: 'Executor', kind: 'main', cell: nameOf },
      { label: 'State', kind: 'small', cell: executor => stateOf(executor, now) },
      { label: 'Running', kind: 'small', cell: loadOf },
      { label: 'Handles', kind: 'wide', cell: handlersCell },
      { label: 'Started', kind: 'small', cell: ({ startedAt }) => age(startedAt, now) },
    ],
  }); // prettier-ignore
}

function nameOf({ name, host, problems = [] }: ExecutorSnapshot): Html {
  return html`${untrustedText(name)}
    <span class="sub">${untrustedText(host)}</span>
    ${problems.map(({ code, message }) => html`<span class="sub">${untrustedText(code)}: ${untrustedText(message)}</span>`)}`;
}

function stateOf({ leaseUntil, problems = [] }: ExecutorSnapshot, now: Date): Content {
  const state = problems.length === 0 ? badge('active', 'good') : badge('degraded', 'warn');
  if (leaseUntil === null) {
    return state;
  }

  return leaseUntil > now
    ? html`${state} <span class="sub">lease expires ${age(leaseUntil, now)}</span>`
    : html`${badge('unresponsive', 'bad')} <span class="sub">lease expired ${age(leaseUntil, now)}</span>`;
}

function loadOf({ running, concurrency }: ExecutorSnapshot): Content {
  if (concurrency === null) {
    return numberText(running);
  }

  return html`<span class="progress"
    ><progress max="${concurrency}" value="${running}" aria-label="Load"></progress> ${numberText(running)} of
    ${numberText(concurrency)}</span
  >`;
}

const maxDefinitionsShown = 6;

function handlersCell({ queues, queueConcurrency, definitions }: ExecutorSnapshot): Content {
  const names = definitions?.map(({ name, version }) => `${name}@${version}`).sort() ?? [];
  const labelOf = (queue: string) => (queueConcurrency ? `${queue} (${queueConcurrency[queue]} at a time)` : queue);
  const [first, others] = [names.slice(0, maxDefinitionsShown), names.slice(maxDefinitionsShown)];

  return html`${definitions === null ? 'Not reported' : untrustedText(first.join(', '))}
    ${others.length > 0 && html`<details><summary>and ${others.length} more</summary>${untrustedText(others.join(', '))}</details>`}
    <span class="sub">${queues === null ? 'from all queues' : html`from ${queues.length === 1 ? 'queue' : 'queues'} ${untrustedText(queues.map(labelOf).join(', '))}`}</span>`; // prettier-ignore
}

const emptyState = empty({
  title: 'No executor is active',
  text: 'Jobs stay queued until your application starts an executor.',
  code: `const executor = jobs.executor({ handlers: [jobs.handler(sendMail, async job => { … })] });\n\nawait executor.start();`,
});
