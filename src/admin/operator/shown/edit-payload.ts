import { conversionFor } from '../../../core/internal-api/conversions.ts';
import {
  InvalidOptionError,
  InvalidSubmissionError,
  PayloadInvalidError,
  type AnyDefinition,
  type JobDetails,
  type Submission,
} from '../../../index.ts';
import { compacted, valuesIn } from '../redaction/json-text.ts';
import { escaped, pathOf, redacted, type Redacted } from '../redaction/secrets.ts';
import { maskOf } from './job-mask.ts';
import type { Reader } from './reader.ts';

/** An edited payload can't be stored. The message is masked. */
export class PayloadEditError extends Error {}

/**
 * Builds a submission from an edited payload. Returns undefined if the payload is unchanged.
 *
 * @throws PayloadEditError
 */
export function editedSubmission(
  reader: Reader,
  job: JobDetails,
  text: string,
  definition: AnyDefinition | undefined,
): Submission | undefined {
  if (!reader.mayReadPayloads) {
    throw new PayloadEditError('Editing a payload requires the permission mayReadPayloads.');
  }

  try {
    const payload = storedForm(reader, job, text);
    return payload === undefined ? undefined : submissionOf(job, payload, definition);
  } catch (error) {
    // A schema's error may quote a secret of the payload.
    throw new PayloadEditError(maskOf(reader, job).text(messageOf(error)));
  }
}

function storedForm({ redact }: Reader, job: JobDetails, text: string): string | undefined {
  const stored = job.repairedPayload ?? job.payload;
  const edited = normalizeLineEndings(text);
  checkJson(edited);
  const unredacted = restored(edited, stored, json => redacted(json, redact, job));
  // The edit page indents a compact payload, so compact it again.
  const payload = stored === compacted(stored) ? compacted(unredacted) : unredacted;

  return normalizeLineEndings(payload) === normalizeLineEndings(stored) ? undefined : payload;
}

/** Browsers submit every line ending as CRLF. */
function normalizeLineEndings(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}

function checkJson(text: string): void {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new PayloadEditError(`Invalid JSON: ${(error as Error).message}`);
  }
}

function submissionOf(job: JobDetails, payload: string, definition: AnyDefinition | undefined): Submission {
  if (definition === undefined) {
    throw new PayloadEditError('The payload can’t be validated without the job’s definition.');
  }

  const current = conversionFor(definition, job)?.convert(payload) ?? payload;
  // A repaired job keeps its subject, so the new payload need not give a valid one.
  const validated = definition.createFromJson(current, { id: job.id, scope: job.scope, subject: null });
  // The page shows the stored payload, so that of a converted job keeps its older shape.
  const asStored = Object.getOwnPropertyDescriptors({ name: job.name, version: job.version, payload });
  // A spread would drop the submission's brand, which isn't enumerable.
  return Object.defineProperties({}, { ...Object.getOwnPropertyDescriptors(validated), ...asStored }) as Submission;
}

function messageOf(error: unknown): string {
  if (error instanceof PayloadEditError || error instanceof PayloadInvalidError) {
    return error.message;
  }
  if (error instanceof InvalidSubmissionError || error instanceof InvalidOptionError) {
    return `The ${error instanceof InvalidOptionError ? error.option : error.field} must ${error.rule}.`;
  }

  throw error;
}

/**
 * Replaces the placeholders with the stored values. A value is restored only at its original path, and only if it stays
 * hidden there, which may depend on its neighbors: `{ "name": "Authorization", "value": … }`.
 *
 * @param edited valid JSON
 * @param redact masks a payload of the job
 * @throws PayloadEditError
 */
export function restored(edited: string, original: string, redact: (json: string) => Redacted): string {
  const { hidden } = redact(original);
  const kept: string[] = [];
  const parts: string[] = [];
  let offset = 0;
  for (const { path, start, end } of valuesIn(edited)) {
    const text = edited.slice(start, end);
    const placeholder = text.startsWith('"') ? (JSON.parse(text) as string) : '';
    const stored = hidden.get(placeholder);
    if (stored !== undefined && pathOf(placeholder) === path) {
      kept.push(placeholder);
      parts.push(edited.slice(offset, start), stored);
      offset = end;
    } else if (isAltered(placeholder, hidden)) {
      throw new PayloadEditError(
        `${placeholder} doesn’t match a stored value. Restore the original placeholder, or enter a new value.`,
      );
    }
  }
  parts.push(edited.slice(offset));

  const whole = parts.join('');
  const candidates = whole.includes('‹hidden ') ? [...hidden.keys()] : [];
  const left = candidates.find(placeholder => whole.includes(escaped(placeholder)));
  if (left !== undefined) {
    throw new PayloadEditError(`${left} can’t be moved. Return it to its original position, or enter a new value.`);
  }

  const stillHidden = new Set(
    Array.from(redact(whole).hidden, ([placeholder, stored]) => pathOf(placeholder) + stored),
  );
  const exposed = kept.find(placeholder => !stillHidden.has(pathOf(placeholder) + hidden.get(placeholder)));
  if (exposed !== undefined) {
    throw new PayloadEditError(`This edit would reveal ${exposed}. Keep the name beside it, or enter a new value.`);
  }

  return whole;
}

/** Detects an edited placeholder, which would otherwise be stored as the value. */
function isAltered(text: string, hidden: Redacted['hidden']): boolean {
  return hidden.size > 0 && /(?:^|[:=])‹hidden /.test(text) && ![...hidden.keys()].some(known => text.includes(known));
}
