import { html, untrustedText, type Content, type Html } from '../html.ts';
import { definitionOf, jobKeyFromUrl, type Context, type Page, type View } from './page.ts';
import { compacted, indentedWithin } from '../../core/redaction/json-text.ts';
import { linkTo } from '../links.ts';
import { actionForm, field } from '../components/form.ts';
import { notice } from '../components/elements.ts';
import { age } from '../components/time.ts';
import { maxFormBytes } from '../http/request.ts';
import { ForbiddenError, NotFoundError } from '../http/http-errors.ts';
import { isMasked, type ShownDetails } from '../../admin/operator/shown/shown-to.ts';

/** The form that edits a job's payload, queue and priority. */
export const editPage: Page = {
  menu: null,
  show: async context => {
    if (!context.access.mayDo('repair')) {
      throw new ForbiddenError();
    }
    const job = await context.shown.get(jobKeyFromUrl(context));
    if (job === null) {
      throw new NotFoundError();
    }

    return editView(context, job);
  },
};

export interface FieldError {
  readonly field: 'payload' | 'queue' | 'priority';
  readonly error: string;
}

interface RejectedForm {
  readonly form: URLSearchParams;
  /** Absent if the form was rejected because the job has changed since it was opened. */
  readonly fieldError?: FieldError;
}

/** @param rejected a submitted form that wasn't saved, to show again with the user's input and the error */
export function editView(context: Context, job: ShownDetails, rejected?: RejectedForm): View {
  const { scope, id } = job;
  const fieldValue = (name: string, stored: string | number) => rejected?.form.get(name) ?? String(stored);

  return {
    title: `Edit ${id}`,
    within: 'jobs',
    refresh: 0,
    status: rejected === undefined ? 200 : 422,
    body: html`
      ${rejected !== undefined && notice({ kind: 'bad', text: rejectionText(job, rejected) })}
      ${actionForm({
        access: context.access,
        action: 'repair',
        className: 'card stack',
        fields: { revision: job.revision },
        content: html` ${payloadField(context, job, rejected)}
          <div class="fields">
            ${field({ label: 'Queue', error: errorAt('queue', rejected), input: html`<input name="queue" value="${fieldValue('queue', job.queue)}" required maxlength="255" ${invalidAttributes('queue', rejected)} />` })}
            ${field({ label: 'Priority', error: errorAt('priority', rejected), hint: 'Higher priorities run first', input: html`<input name="priority" type="number" value="${fieldValue('priority', job.priority)}" required ${invalidAttributes('priority', rejected)} />` })}
          </div>
          <p class="quiet">${outcomeText(job, context.now)}</p>
          <div class="row">
            <button class="button primary">${job.finishedAt === null ? 'Save' : 'Save and retry'}</button>
            <a class="button quiet" href="${linkTo({ page: 'job', scope, id })}">Back to job</a>
          </div>`,
      })}
    `,
  };
}

function rejectionText({ state }: ShownDetails, { fieldError }: RejectedForm): string {
  return fieldError === undefined
    ? `Nothing was saved: the job has changed since you opened this form, and is now ${state}. Save again to apply your changes anyway.`
    : `Nothing was saved: the ${fieldError.field} is invalid.`;
}

function outcomeText({ finishedAt, nextRunAt }: ShownDetails, now: Date): Content {
  if (finishedAt !== null) {
    return 'The job will be retried with new attempts.';
  }

  return nextRunAt > now ? html`The job remains due ${age(nextRunAt, now)}.` : 'The job keeps waiting to run.';
}

function errorAt(name: FieldError['field'], rejected?: RejectedForm): Content {
  return rejected?.fieldError?.field === name ? untrustedText(rejected.fieldError.error) : undefined;
}

function invalidAttributes(name: FieldError['field'], rejected?: RejectedForm): Content {
  return rejected?.fieldError?.field === name && html`aria-invalid="true" autofocus`;
}

function payloadField({ access, options, query }: Context, job: ShownDetails, rejected?: RejectedForm): Html {
  if (!access.mayReadPayloads) {
    return notice({
      kind: 'plain',
      text: html`Editing the payload requires the permission <code>mayReadPayloads</code>.`,
    });
  }
  if (definitionOf(options, job) === undefined) {
    const text = html`${errorAt('payload', rejected)} To edit the payload, add the definition of
      <code>${untrustedText(job.name)}</code> (version ${untrustedText(job.version)}) to the
      <code>definitions</code> option of <code>createDashboard()</code>. Its schema validates your changes.`;
    return notice({ kind: 'plain', text });
  }

  const text = job.repairedPayload ?? job.payload;
  const value = rejected?.form.get('payload') ?? editable(text);
  if (formBytesOf(value) > defaultBodyLimitBytes && query.get('payload') !== 'edit' && !rejected?.form.has('payload')) {
    return largePayloadNotice(job);
  }

  const rows = Math.min(30, Math.max(6, value.split('\n').length + 1));

  return field({
    label: 'Payload',
    error: errorAt('payload', rejected),
    hint: isMasked(text) && 'Leave a ‹hidden› placeholder in place to keep the stored value, or replace it with a new value.',
    // Browsers drop the first newline in a `<textarea>`.
    input: html`<textarea name="payload" rows="${rows}" spellcheck="false" required ${invalidAttributes('payload', rejected)}>${'\n'}${value}</textarea>`,
  }); // prettier-ignore
}

/**
 * Indents a compact payload, unless the form would get too large. A payload that is already formatted is shown and
 * stored with its own whitespace.
 */
function editable(text: string): string {
  const formatted = text === compacted(text) ? indentedWithin(text, maxFormBytes) : text;
  return formBytesOf(formatted) > maxFormBytes - otherFieldsBytes ? text : formatted;
}

/** The URL-encoded size of a field. Browsers submit each line ending as CRLF. */
function formBytesOf(value: string): number {
  return new URLSearchParams({ value: value.replaceAll('\n', '\r\n') }).toString().length;
}

const otherFieldsBytes = 10_000;
/** The Express body parser, which Nest also uses, accepts 100 kB by default. */
const defaultBodyLimitBytes = 100_000 - otherFieldsBytes;

/**
 * Shown instead of the payload field for a payload above `defaultBodyLimitBytes`, so that the queue and priority can be
 * saved whatever the body parser's limit.
 */
function largePayloadNotice({ scope, id }: ShownDetails): Html {
  const text = html`The payload is large, so this form leaves it unchanged.
    <a href="${linkTo({ page: 'edit', scope, id, payload: 'edit' })}">Edit the payload too</a>: the application’s body
    parser must then accept more than 100 kB, the default limit of Express.`;

  return notice({ kind: 'plain', text });
}
