import {
  defineJob,
  InvalidOptionError,
  InvalidSubmissionError,
  type JobDetails,
  type RepairOptions,
  type Submission,
} from '../../index.ts';
import { keyOf } from '../job-in-address.ts';
import { compacted } from '../json-text.ts';
import { definitionOf, editView, type Mistake } from '../pages/edit.ts';
import type { Context } from '../pages/page.ts';
import { BadRequestError, NotFoundError } from '../refusals.ts';
import { redacted, restored, withoutSecrets } from '../secrets.ts';
import { good, warn, type Action } from './action.ts';

/** Edits the payload, queue or priority of a waiting job, or retries a finished job with those changes. */
export const repair: Action = {
  answers: {
    queued: good('Changes saved. The job was requeued.'),
    repaired: good('Changes saved. They apply when the job runs.'),
    awaiting: good('Changes saved. The job will run when its parent jobs have succeeded.'),
    succeeded: warn('The job has already succeeded. Nothing was changed.'),
    parents_not_succeeded: warn('A parent job failed or was cancelled. Retry the parent first.'),
    not_waiting: warn('The job has just started or finished. Nothing was changed.'),
    not_finished: warn('The job is running. Cancel it first, and wait until it has stopped.'),
    not_found: warn('The job no longer exists.'),
  },
  run: async (context, form) => {
    const { scope, id } = keyOf(context);
    const jobs = context.reach.in(scope);
    const job = await jobs.get(id, { payload: true });
    if (job === null) {
      throw new NotFoundError();
    }
    if (job.state === 'running') {
      return { to: { page: 'job', scope, id }, answer: 'repair.not_finished' };
    }

    if (form.has('revision') && form.get('revision') !== String(job.revision)) {
      return editView(context, job, { form });
    }

    let changes: RepairOptions;
    try {
      changes = changesIn(context, form, job);
    } catch (error) {
      return editView(context, job, { form, mistake: mistakeOf(error, context, job) });
    }

    const { actor } = context.access;
    const told =
      job.finishedAt === null
        ? await jobs.repair(id, { ...changes, actor })
        : await jobs.resurrect(id, { ...changes, actor, children: true });

    return { to: { page: 'job', scope, id }, answer: `repair.${told}` };
  },
};

function changesIn(context: Context, form: URLSearchParams, job: JobDetails): RepairOptions {
  const typed = form.get('queue')?.trim();
  const queue = !typed || typed === job.queue.trim() ? job.queue : typed;
  const priority = Number(form.get('priority') ?? job.priority);
  const payload = form.get('payload');
  const repaired = payload === null ? undefined : repairedBy(context, payload, job);
  // Validate the queue and priority here, where an error can still be shown next to its form field.
  defineJob<unknown>()({ name: job.name, queue, priority });

  return {
    ...(repaired !== undefined && { repaired }),
    ...(queue !== job.queue && { queue }),
    ...(priority !== job.priority && { priority }),
  };
}

/** Builds a submission from the edited payload. Returns undefined if the payload is unchanged. */
function repairedBy({ options }: Context, text: string, job: JobDetails): Submission | undefined {
  const stored = job.repairedPayload ?? job.payload;
  const edited = withPlainLineEnds(text);
  checkJson(edited);
  const whole = restored(edited, redacted(stored, options.redact, job).hidden);
  // The edit page indents a compact payload, so compact it again.
  const payload = stored === compacted(stored) ? compacted(whole) : whole;
  if (withPlainLineEnds(payload) === withPlainLineEnds(stored)) {
    return undefined;
  }

  const definition = definitionOf(options, job);
  if (definition === undefined) {
    throw new BadRequestError('The payload can’t be validated without the job’s definition.');
  }
  return definition.createFromJson(payload, { id: job.id, scope: job.scope });
}

/** Normalizes line endings to LF. Browsers submit every line ending as CRLF. */
function withPlainLineEnds(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}

function checkJson(text: string): void {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new BadRequestError(`Invalid JSON: ${(error as Error).message}`);
  }
}

/** Converts a validation error to a field error. Redacts it, because a schema error may quote a hidden value. */
function mistakeOf(error: unknown, { options }: Context, job: JobDetails): Mistake {
  const { hidden } = redacted(job.repairedPayload ?? job.payload, options.redact, job);
  const clean = (text: string) => withoutSecrets(text, options, hidden.values());

  if (error instanceof BadRequestError) {
    return { field: 'payload', error: clean(error.message) };
  }
  if (error instanceof InvalidSubmissionError || error instanceof InvalidOptionError) {
    const name = error instanceof InvalidOptionError ? error.option : error.field;
    const field = name === 'queue' || name === 'priority' ? name : 'payload';
    return { field, error: clean(`The ${name} must ${error.rule}.`) };
  }

  throw error;
}
