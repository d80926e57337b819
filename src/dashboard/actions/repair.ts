import {
  defineJob,
  InvalidOptionError,
  InvalidSubmissionError,
  PayloadInvalidError,
  type JobDetails,
  type RepairOptions,
  type Submission,
} from '../../index.ts';
import { asCompensated } from '../../admin/operator/queries/compensated.ts';
import { conversionFor } from '../../core/internal-api/conversions.ts';
import { onlyIfMatching } from '../../core/internal-api/keys.ts';
import { definitionOf, jobKeyFromUrl, type Context } from '../pages/page.ts';
import { compacted } from '../../admin/operator/redaction/json-text.ts';
import { editView, type FieldError } from '../pages/edit.ts';
import { BadRequestError, NotFoundError } from '../http/http-errors.ts';
import { redacted, withoutSecrets } from '../../admin/operator/redaction/secrets.ts';
import { restored } from './restore-secrets.ts';
import { jobResult, successNotice, warningNotice, type Action } from './action.ts';
import { changedNotice, compensatedNotice, duplicateNotice, sameOutcomeAs } from './job.ts';

/**
 * Edits the payload, queue or priority of a queued or awaiting job, or retries a finished job with those changes.
 *
 * A waiting job is edited with one `repair()` statement. If it were cancelled and resurrected, a crash in between would
 * leave it cancelled.
 */
export const repair: Action = {
  notices: {
    queued: successNotice('Changes saved. The job was requeued.'),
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
    const { scope, id } = jobKeyFromUrl(context);
    const jobs = context.authorized.in(scope);
    const job = await jobs.get(id, { payload: true });
    if (job === null) {
      throw new NotFoundError();
    }
    if (job.state === 'running') {
      return jobResult(job, 'repair.not_finished');
    }

    if (form.has('revision') && form.get('revision') !== String(job.revision)) {
      return editView(context, job, { form });
    }

    let changes: RepairOptions;
    try {
      changes = changesIn(context, form, job);
    } catch (error) {
      return editView(context, job, { form, fieldError: toFieldError(error, context, job) });
    }

    const options = { ...changes, actor: context.access.actor, [onlyIfMatching]: sameOutcomeAs(job) };
    const result =
      job.finishedAt === null ? await jobs.repair(id, options) : await jobs.resurrect(id, options).catch(asCompensated);

    return jobResult(job, `repair.${result}`);
  },
};

function changesIn(context: Context, form: URLSearchParams, job: JobDetails): RepairOptions {
  const enteredQueue = form.get('queue')?.trim();
  const queue = !enteredQueue || enteredQueue === job.queue.trim() ? job.queue : enteredQueue;
  const priority = Number(form.get('priority')?.trim() || job.priority);
  const payload = form.get('payload');
  const repaired = payload === null ? undefined : editedSubmission(context, payload, job);
  // Validate the queue and priority here, where an error can still be shown next to its form field.
  defineJob<unknown>()({ name: job.name, queue, priority });

  return {
    ...(repaired !== undefined && { repaired }),
    ...(queue !== job.queue && { queue }),
    ...(priority !== job.priority && { priority }),
  };
}

/** Builds a submission from the edited payload. Returns undefined if the payload is unchanged. */
function editedSubmission({ options }: Context, text: string, job: JobDetails): Submission | undefined {
  const stored = job.repairedPayload ?? job.payload;
  const edited = normalizeLineEndings(text);
  checkJson(edited);
  const unredacted = restored(edited, stored, json => redacted(json, options.redact, job));
  // The edit page indents a compact payload, so compact it again.
  const payload = stored === compacted(stored) ? compacted(unredacted) : unredacted;
  if (normalizeLineEndings(payload) === normalizeLineEndings(stored)) {
    return undefined;
  }

  const definition = definitionOf(options, job);
  if (definition === undefined) {
    throw new BadRequestError('The payload can’t be validated without the job’s definition.');
  }
  const current = conversionFor(definition, job)?.convert(payload) ?? payload;
  // A repaired job keeps its subject, so the new payload need not give a valid one.
  const validated = definition.createFromJson(current, { id: job.id, scope: job.scope, subject: null });
  // The page shows the stored payload, so that of a converted job keeps its older shape.
  const asStored = Object.getOwnPropertyDescriptors({ name: job.name, version: job.version, payload });
  // A spread would drop the submission's brand, which isn't enumerable.
  return Object.defineProperties({}, { ...Object.getOwnPropertyDescriptors(validated), ...asStored }) as Submission;
}

/** Normalizes line endings to LF. Browsers submit every line ending as CRLF. */
function normalizeLineEndings(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}

function checkJson(text: string): void {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new BadRequestError(`Invalid JSON: ${(error as Error).message}`);
  }
}

/**
 * Converts a validation error to a field error. Redacts it, because a schema error may quote a secret from the payload.
 */
function toFieldError(error: unknown, { options }: Context, job: JobDetails): FieldError {
  const { hidden } = redacted(job.repairedPayload ?? job.payload, options.redact, job);
  const redactText = (text: string) => withoutSecrets(text, options, hidden.values());

  if (error instanceof BadRequestError || error instanceof PayloadInvalidError) {
    return { field: 'payload', error: redactText(error.message) };
  }
  if (error instanceof InvalidSubmissionError || error instanceof InvalidOptionError) {
    const name = error instanceof InvalidOptionError ? error.option : error.field;
    const field = name === 'queue' || name === 'priority' ? name : 'payload';
    return { field, error: redactText(`The ${name} must ${error.rule}.`) };
  }

  throw error;
}
