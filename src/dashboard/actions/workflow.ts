import { parseSignalValue } from '../../core/input/parse-signal-value.ts';
import { InvalidOptionError, SignalRefusedError, type JobDetails, type TimelineEntry } from '../../index.ts';
import { signalForm } from '../components/job/job-buttons.ts';
import { html } from '../html.ts';
import { linkTo } from '../links.ts';
import { definitionOf, jobKeyFromUrl, type Context, type View } from '../pages/page.ts';
import { stepsOf } from '../../admin/operator/queries/job.ts';
import { redacted } from '../../admin/operator/redaction/secrets.ts';
import { StepRedactor } from '../../admin/operator/redaction/values.ts';
import { jobResult, successNotice, warningNotice, type Action } from './action.ts';

const notFound = warningNotice('The job no longer exists.');

/** Sends the signal of the wait that the form identifies by its number and start, because its name may be redacted. */
export const signal: Action = {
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
    const job = await jobs.get(id, { payload: true });
    const all = await stepsOf(jobs, id);
    const step = all[Number(form.get('step')) - 1];
    if (job === null || step?.kind !== 'signal' || form.get('since') !== String(step.createdAt.getTime())) {
      return result(job === null ? 'not_found' : 'changed');
    }

    const typed = form.get('value') ?? '';
    const reject = (error: string, loss?: string) => {
      return rejectedSignalView(context, { job, all, step }, { value: typed, error, loss });
    };
    const parsed = parseSignalValue(typed);
    if (!('value' in parsed)) {
      return reject('The value is not JSON. Keys and strings need straight double quotes.');
    }
    const { value, loss } = parsed;
    if (loss !== null && form.get('accepted') !== loss) {
      return reject(`${loss} To send the value anyway, submit it again.`, loss);
    }

    const definition = definitionOf(context.options, job);
    try {
      const answer = await jobs.sendSignal(id, step.name, { value, definition, actor: context.access.actor });
      return result(answer === 'sent' && definition === undefined ? 'unchecked' : answer);
    } catch (error) {
      if (error instanceof SignalRefusedError) return result(error.answer);
      if (!(error instanceof InvalidOptionError)) throw error;
      // The message quotes the name, perhaps cut off within a secret, where redaction would miss it.
      return reject(error.message.replace(/(?<=signal|got) (['"`])(?:\\.|(?!\1)[^\\])*\1…?/, ''));
    }
  },
};

function rejectedSignalView(
  { access, options }: Context,
  { job, all, step }: { job: JobDetails; all: readonly TimelineEntry[]; step: TimelineEntry },
  rejected: { value: string; error: string; loss?: string },
): View {
  const { redact } = options;
  const redactor = new StepRedactor(job, redacted(job.repairedPayload ?? job.payload, redact, job), redact);

  return {
    title: 'The signal was not sent',
    above: html`<a href="${linkTo({ page: 'job', scope: job.scope, id: job.id })}">Back to job</a>`,
    within: 'jobs',
    refresh: 0,
    status: 422,
    body: html`<div class="card">
      ${signalForm(access, definitionOf(options, job), step, { all, redactor }, rejected)}
    </div>`,
  };
}

export const cancelWorkflow: Action = {
  notices: {
    done: {
      ...successNotice('The workflow was cancelled, with {n} descendants.'),
      singular: 'The workflow was cancelled, with 1 descendant.',
    },
    not_found: notFound,
  },
  run: async context => {
    const { scope, id } = jobKeyFromUrl(context);
    const options = { actor: context.access.actor };
    const { job, descendants } = await context.authorized.in(scope).cancelWorkflow(id, options);

    return { ...jobResult({ scope, id }, `cancel-workflow.${job === 'not_found' ? job : 'done'}`), n: descendants };
  },
};
