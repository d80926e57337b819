import { conversionFor } from '../../../core/internal-api/conversions.ts';
import {
  InvalidOptionError,
  InvalidSubmissionError,
  PayloadInvalidError,
  type AnyDefinition,
  type JobDetails,
  type Submission,
} from '../../../index.ts';
import { compacted, tokensOf, valuesIn } from '../../../core/redaction/json-text.ts';
import { redacted, type Redacted } from '../../../core/redaction/secrets.ts';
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
  const { hidden, paths } = redact(original);
  const kept: string[] = [];
  const parts: string[] = [];
  let offset = 0;
  for (const { path, start, end } of valuesIn(edited)) {
    const text = edited.slice(start, end);
    const placeholder = text.startsWith('"') ? (JSON.parse(text) as string) : '';
    const stored = hidden.get(placeholder);
    if (stored !== undefined && paths.get(placeholder) === path) {
      kept.push(placeholder);
      parts.push(edited.slice(offset, start), stored);
      offset = end;
    }
  }
  parts.push(edited.slice(offset));

  const whole = parts.join('');
  const storedMasks = masksIn(original);
  const left = [...masksIn(whole)].find(each => !storedMasks.has(each));
  if (left !== undefined) {
    throw new PayloadEditError(
      [...hidden.keys()].some(known => known.includes(left))
        ? `${left} can’t be moved, nor the text around it changed. Undo that, or enter a new value.`
        : `${left} doesn’t match a stored value. Restore the original placeholder, or enter a new value.`,
    );
  }

  const after = redact(whole);
  const stillHidden = new Set(Array.from(after.hidden, ([shown, stored]) => after.paths.get(shown)! + stored));
  const exposed = kept.find(shown => !stillHidden.has(paths.get(shown)! + hidden.get(shown)));
  if (exposed !== undefined) {
    throw new PayloadEditError(`This edit would reveal ${exposed}. Keep the name beside it, or enter a new value.`);
  }

  return whole;
}

/** The masks and placeholders in the keys and strings of valid JSON. */
function masksIn(json: string): Set<string> {
  const strings = tokensOf(json).filter(({ text }) => text.startsWith('"'));
  return new Set(
    strings.flatMap(({ text }) => (JSON.parse(text) as string).match(/‹hidden[^›]{0,200}›?|%E2%80%B9hidden/gi) ?? []),
  );
}
