import { html, untrustedText, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { cancelMembersQuery, membersQuery } from '../../queries/job-list.ts';
import {
  failedBatchOf,
  maxListedValueLength,
  pendingMembers,
  stepsPerPage,
} from '../../../admin/operator/queries/job.ts';
import type { ShownDetails, ShownStep } from '../../../admin/operator/shown/shown-to.ts';
import { table } from '../elements.ts';
import { age, time } from '../time.ts';
import { duration, numberText } from '../../../admin/operator/format.ts';
import { jsonOf } from './job-cards.ts';
import {
  compensationWarning,
  kindText,
  stepDurationMs,
  stepProgressText,
  stepStateText,
} from '../../../admin/operator/step-labels.ts';

/** A job's steps, and the page of them that the URL selects. */
export interface StepList {
  readonly all: readonly ShownStep[];
  readonly shown: readonly NumberedStep[];
}

/** Links and forms identify a step by its number, counted from 1, because its name may contain a secret. */
type NumberedStep = ShownStep & { readonly number: number };

/** The query parameter `steps` is the number of the last step shown. By default, that is the newest. */
export function stepListOf(query: URLSearchParams, all: readonly ShownStep[]): StepList {
  const asked = Number(query.get('steps'));
  const end = all[asked - 1] === undefined ? all.length : asked;
  const start = Math.max(0, end - stepsPerPage);

  return { all, shown: all.slice(start, end).map((step, index) => ({ ...step, number: start + index + 1 })) };
}

/** What to do about a workflow that has failed or waits to retry a step. */
export function stepAdvice(job: ShownDetails, { all }: StepList): Content {
  const failed = all.findLast(({ error }) => error !== null);
  const nameOf = ({ name }: ShownStep) => html`<span class="id">${untrustedText(name)}</span>`;
  const batch = failedBatchOf(job, all);

  // `waitExplanation()` covers a step with its own attempts, which has a deadline.
  if (failed?.status === 'retrying' && failed.deadline === null) {
    return html`<p>The step ${nameOf(failed)} has failed, and will be retried.</p>`;
  }
  const advice =
    failed?.state === 'failed'
      ? `Its error is stored, so a retry takes the same branch unless you redo the step. ${compensationWarning}`
      : 'A retry skips the completed steps, and runs this one again.';
  return [
    job.state === 'failed' && failed !== undefined && html`<p>The step ${nameOf(failed)} failed. ${advice}</p>`,
    batch !== undefined &&
      html`<p>Members of the batch ${nameOf(batch)} have failed. Retry those first, and then this job.</p>`,
  ];
}

export function stepsCard(context: Context, job: ShownDetails, steps: StepList): Html {
  const { now } = context;
  const { shown } = steps;

  return html`<section class="steps">
    <h2 class="over">Steps</h2>
    ${table({
      caption: 'Steps, oldest first',
      rows: shown,
      columns: [
        { label: 'Step', kind: 'main', cell: step => html`<span class="id">${untrustedText(step.name)}</span> <span class="sub">${kindText(step)}</span>` },
        { label: 'State', kind: 'small', cell: step => stateOf(job, step, now) },
        { label: 'Started', kind: 'small', cell: step => timesOf(step) },
        { label: 'Result', kind: 'wide', cell: step => [errorOf(step), progressOf(step), step.counts === null && valueOf(context, job, step)] },
      ],
    })}
    ${footerOf(context, job, steps)}
  </section>`; // prettier-ignore
}

/** The job state whose colour and shape a step's state borrows. */
const markers: Readonly<Record<string, string>> = {
  done: 'succeeded',
  failed: 'failed',
  interrupted: 'interrupted',
  retrying: 'interrupted',
  incomplete: 'interrupted',
  'timed out': 'interrupted',
  rejected: 'interrupted',
};

function stateOf(job: ShownDetails, step: ShownStep, now: Date): Html {
  const { state, deadline } = step;
  const text = stepStateText(step);
  const marker = markers[text] ?? 'awaiting';
  // A finished job keeps its open steps, but nothing happens at their deadlines.
  const isPending = state === 'open' && job.finishedAt === null;

  return html`<span class="state ${marker}">${text}</span>
    ${isPending && deadline !== null && html`<span class="sub">${step.status === 'retrying' ? 'next attempt' : 'deadline'} ${age(deadline, now)}</span>`}`;
}

function timesOf(step: ShownStep): Html {
  const ms = stepDurationMs(step);
  const runsCode = step.kind === 'step' || step.kind === 'cursor';
  const facts = [
    ms !== null && duration(ms),
    runsCode && `${step.attempts} ${step.attempts === 1 ? 'attempt' : 'attempts'}`,
  ];

  return html`${time(step.startedAt)} <span class="sub">${facts.filter(Boolean).join(' · ')}</span>`;
}

function errorOf({ error: text }: ShownStep): Content {
  return text && html`<details class="step-error"><summary>${untrustedText(text.split('\n', 1)[0]!.slice(0, 200))}</summary><pre>${untrustedText(text)}</pre></details>`; // prettier-ignore
}

function progressOf(step: ShownStep): Content {
  const { counts } = step;
  const text = stepProgressText(step);
  const bar =
    counts !== null &&
    counts.total > 0 &&
    html`<progress max="${counts.total}" value="${counts.succeeded}" aria-label="Succeeded members"></progress>`; // prettier-ignore

  return text !== null && html`${bar}<span class="sub">${text}</span>`;
}

const maxPreviewLength = 80;

function valueOf({ query }: Context, { scope, id }: ShownDetails, step: NumberedStep): Content {
  const href = `${linkTo({ page: 'job', scope, id, steps: query.get('steps'), step: step.number })}#step-value`;
  if (step.valueLength > maxListedValueLength) {
    return html`<a href="${href}">View large value</a>`;
  }

  const text = step.valueText;
  return (
    text !== null &&
    html`<code>${untrustedText(text.slice(0, maxPreviewLength))}</code>${text.length > maxPreviewLength && html`… <a href="${href}">View value</a>`}` // prettier-ignore
  );
}

function footerOf({ access }: Context, job: ShownDetails, { all, shown }: StepList): Content {
  const { scope, id } = job;
  const [first, last] = [shown[0]!.number, shown.at(-1)!.number];
  const button = (label: string, href: string) => html`<a class="button" href="${href}">${label}</a>`;
  const mayCancel = job.finishedAt !== null && pendingMembers(all) > 0 && access.mayDo('bulk-cancel');
  const parts = [
    shown.length < all.length && html`<span>Steps ${numberText(first)} to ${numberText(last)} of ${numberText(all.length)}</span>`,
    first > 1 && button('Earlier steps', linkTo({ page: 'job', scope, id, steps: first - 1 })),
    last < all.length && button('Later steps', linkTo({ page: 'job', scope, id, steps: last + stepsPerPage })),
    all.some(({ kind }) => kind === 'batch') && button('View batch members', linkTo(membersQuery(job))),
    all.some(({ counts }) => counts?.failed) && button('View failed members', linkTo({ ...membersQuery(job), view: 'failed' })),
    mayCancel && button('Cancel batch members…', linkTo(cancelMembersQuery(job))),
  ]; // prettier-ignore

  return parts.some(Boolean) && html`<p class="pager row">${parts}</p>`;
}

/** The whole value of the step whose number is in the query parameter `step`. */
export function stepValueCard(query: URLSearchParams, { all }: StepList): Content {
  const step = all[Number(query.get('step')) - 1];
  const text = step?.valueText;
  if (!step || !text) {
    return null;
  }

  return html`<section class="card" id="step-value" data-copy>
    <h2>Value of ${untrustedText(step.name)}</h2>
    ${jsonOf(text)}
  </section>`;
}
