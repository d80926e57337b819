import { parseSignalValue } from '../../core/input/parse-signal-value.ts';
import { InvalidOptionError, SignalRefusedError } from '../../index.ts';
import { signalForm } from '../components/job/job-buttons.ts';
import { html } from '../html.ts';
import { linkTo } from '../links.ts';
import { definitionOf, jobKeyFromUrl, type Context, type View } from '../pages/page.ts';
import { isMasked, type ShownDetails, type ShownStep } from '../../admin/operator/shown/shown-to.ts';
import { hasChanged, jobResult, successNotice, warningNotice, type Action } from './action.ts';
import { changedNotice } from './job.ts';

const notFound = warningNotice('The job no longer exists.');

/** Sends the signal of the wait that the form identifies by its number and start, because its name may be redacted. */
export const signal: Action = {
  state: { fields: ['step', 'since'] },
  notices: {
    sent: successNotice('The signal was sent.'),
    unchecked: successNotice(
      'The signal was sent. If its schema rejects the value, the job keeps waiting, and this page says why.',
    ),
    already_sent: warningNotice('The job has this signal already, and keeps the first value.'),
    timed_out: warningNotice('The job has stopped waiting for this signal.'),
    finished: warningNotice('The job has already finished.'),
    changed: warningNotice('The job has changed since you opened it. Nothing was sent.'),
    not_found: notFound,
  },
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const jobs = context.authorized.in(scope);
    const result = (code: string) => jobResult({ scope, id }, `signal.${code}`);
    const { job, steps: all = [] } = (await context.shown.report({ scope, id }, { familyLimit: 1 })) ?? {};
    const choice = { number: Number(form.get('step')), since: Number(form.get('since')) };
    const step = all[choice.number - 1];
    if (job === undefined || step?.kind !== 'signal' || step.createdAt.getTime() !== choice.since) {
      return result(job === undefined ? 'not_found' : 'changed');
    }

    const typed = form.get('value') ?? '';
    const reject = (error: string, loss?: string) => {
      return rejectedSignalView(context, { job, all, step }, { value: typed, error, loss });
    };
    const parsed = parseSignalValue(typed);
    if (!('value' in parsed)) {
      return reject('The value is not JSON. Keys and strings need straight double quotes.');
    }
    if (isMasked(typed)) {
      return reject('The value contains a ‹hidden› placeholder. Enter the real value instead.');
    }
    const { value, loss } = parsed;
    if (loss !== null && form.get('accepted') !== loss) {
      return reject(`${loss} To send the value anyway, submit it again.`, loss);
    }

    const definition = definitionOf(context.options, job);
    try {
      const answer = await jobs.signal(id, choice, { value, definition, actor: context.access.actor });
      return result(answer === 'sent' && definition === undefined ? 'unchecked' : answer);
    } catch (error) {
      if (error instanceof SignalRefusedError) return result(error.answer);
      if (!(error instanceof InvalidOptionError)) throw error;
      return reject(error.message);
    }
  },
};

function rejectedSignalView(
  { access, options }: Context,
  { job, all, step }: { job: ShownDetails; all: readonly ShownStep[]; step: ShownStep },
  rejected: { value: string; error: string; loss?: string },
): View {
  return {
    title: 'The signal was not sent',
    above: html`<a href="${linkTo({ page: 'job', scope: job.scope, id: job.id })}">Back to job</a>`,
    within: 'jobs',
    refresh: 0,
    status: 422,
    body: html`<div class="card">${signalForm(access, definitionOf(options, job), step, { all }, rejected)}</div>`,
  };
}

export const cancelWorkflow: Action = {
  state: { fields: ['seen'] },
  notices: {
    done: {
      ...successNotice('The workflow was cancelled, with {n} descendants.'),
      singular: 'The workflow was cancelled, with 1 descendant.',
    },
    alone: successNotice('The workflow was cancelled. It had no descendants left to cancel.'),
    finished: warningNotice('The workflow has nothing left to cancel. Nothing was changed.'),
    changed: changedNotice,
    not_found: notFound,
  },
  run: async (context, form) => {
    const { scope, id } = jobKeyFromUrl(context);
    const jobs = context.authorized.in(scope);
    const before = await jobs.get(id);
    if (before && (await hasChanged(form, async () => String(before.finishedAt?.getTime())))) {
      return jobResult({ scope, id }, 'cancel-workflow.changed');
    }

    const { job, descendants } = await jobs.cancelWorkflow(id, { actor: context.access.actor });
    const wasOver = before?.state === 'succeeded' || before?.state === 'cancelled';
    const code = job === 'not_found' ? job : descendants > 0 ? 'done' : wasOver ? 'finished' : 'alone';

    return { ...jobResult({ scope, id }, `cancel-workflow.${code}`), n: descendants };
  },
};
