import { defineJob, InvalidOptionError, InvalidSubmissionError } from '../../index.ts';
import { PayloadEditError } from '../../admin/operator/shown/edit-payload.ts';
import type { ShownDetails } from '../../admin/operator/shown/shown-to.ts';
import { onlyIfMatching } from '../../core/internal-api/keys.ts';
import { definitionOf, jobKeyFromUrl } from '../pages/page.ts';
import { editView, type FieldError } from '../pages/edit.ts';
import { NotFoundError } from '../http/http-errors.ts';
import { jobResult, successNotice, warningNotice, type Action } from './action.ts';
import { changedNotice, compensatedNotice, duplicateNotice, requeuedDependents, sameOutcomeAs } from './job.ts';

/** Edits the payload, queue or priority of a queued or awaiting job, or retries a finished job with those changes. */
export const repair: Action = {
  state: { fields: ['revision'] },
  // The saved payload is formatted and masked.
  rewrittenField: 'payload',
  notices: {
    queued: successNotice('Changes saved. The job was requeued{dependents}.'),
    repaired: successNotice('Changes saved. They apply when the job runs.'),
    awaiting: successNotice('Changes saved. The job will run when its parent jobs have succeeded.'),
    succeeded: warningNotice('The job has already succeeded. Nothing was changed.'),
    parents_not_succeeded: warningNotice('A parent job failed or was cancelled. Retry the parent first.'),
    not_waiting: warningNotice('The job has just started or finished. Nothing was changed.'),
    not_finished: warningNotice('The job is running. Cancel it first, and wait until it has stopped.'),
    compensated: compensatedNotice,
    duplicate: duplicateNotice,
    not_found: changedNotice,
  },
  run: async (context, form) => {
    const job = await context.shown.get(jobKeyFromUrl(context));
    if (job === null) {
      throw new NotFoundError();
    }
    if (job.state === 'running') {
      return jobResult(job, 'repair.not_finished');
    }

    if (form.has('revision') && form.get('revision') !== String(job.revision)) {
      return editView(context, job, { form });
    }

    let placement;
    try {
      placement = placementIn(form, job);
    } catch (error) {
      return editView(context, job, { form, fieldError: toFieldError(error) });
    }

    try {
      const jobs = context.authorized.in(job.scope);
      const countRequeued = job.finishedAt && (await requeuedDependents(jobs, job.id));
      const result = await jobs.edit(job.id, job.revision, {
        ...placement,
        payload: form.get('payload'),
        definition: definitionOf(context.options, job),
        actor: context.access.actor,
        ...{ [onlyIfMatching]: sameOutcomeAs(job) },
      });
      return { ...jobResult(job, `repair.${result}`), dependents: await countRequeued?.() };
    } catch (error) {
      if (!(error instanceof PayloadEditError)) throw error;
      return editView(context, job, { form, fieldError: { field: 'payload', error: error.message } });
    }
  },
};

/** The queue and the priority, if they have changed. */
function placementIn(form: URLSearchParams, job: ShownDetails) {
  const enteredQueue = form.get('queue')?.trim();
  const queue = !enteredQueue || enteredQueue === job.queue.trim() ? job.queue : enteredQueue;
  const priority = Number(form.get('priority')?.trim() || job.priority);
  // Validate the queue and priority here, where an error can still be shown next to its form field.
  defineJob<unknown>()({ name: job.name, queue, priority });

  return { ...(queue !== job.queue && { queue }), ...(priority !== job.priority && { priority }) };
}

function toFieldError(error: unknown): FieldError {
  if (!(error instanceof InvalidSubmissionError || error instanceof InvalidOptionError)) throw error;

  const name = error instanceof InvalidOptionError ? error.option : error.field;
  return { field: name === 'priority' ? name : 'queue', error: `The ${name} must ${error.rule}.` };
}
