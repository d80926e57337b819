import { parseSignalValue } from '../../core/input/parse-signal-value.ts';
import { InvalidOptionError } from '../../index.ts';
import { BadRequestError } from '../http/http-errors.ts';
import { definitionOf } from '../pages/edit.ts';
import { jobKeyFromUrl, stepsOf } from '../queries/job.ts';
import { successNotice, warningNotice, type Action } from './action.ts';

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
    const result = (code: string) => ({ to: { page: 'job', scope, id }, code: `signal.${code}` }) as const;
    const value = parseSignalValue(form.get('value') ?? '');
    if (value === undefined) {
      throw new BadRequestError(
        'The value isn’t valid JSON. Go back, and write it like {"isApproved": true} or "text".',
      );
    }

    const job = await jobs.get(id, { payload: true });
    const step = (await stepsOf(jobs, id))[Number(form.get('step')) - 1];
    if (job === null || step?.kind !== 'signal' || form.get('since') !== String(step.createdAt.getTime())) {
      return result(job === null ? 'not_found' : 'changed');
    }

    const definition = definitionOf(context.options, job);
    try {
      const answer = await jobs.sendSignal(id, step.name, { value, definition, actor: context.access.actor });
      return result(answer === 'sent' && definition === undefined ? 'unchecked' : answer);
    } catch (error) {
      if (!(error instanceof InvalidOptionError)) throw error;
      throw new BadRequestError(
        `${error.message.replace(/ "(?:[^"\\]|\\.)*"…?/, '')} Nothing was sent. Go back to correct it.`,
      );
    }
  },
};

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
    const { job, descendants } = await context.authorized.in(scope).cancelWorkflow(id, { actor: context.access.actor });

    return {
      to: { page: 'job', scope, id },
      code: `cancel-workflow.${job === 'not_found' ? job : 'done'}`,
      n: descendants,
    };
  },
};
