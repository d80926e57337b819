import { InvalidOptionError, InvalidSubmissionError } from '../basics/errors.ts';
import { refuseMissingValue } from './missing-id.ts';
import { checkedName } from './option-checks.ts';
import { checkAgainstSchema } from './payload.ts';
import type { StandardSchema } from './standard-schema.ts';

/** Returns the subject for a payload's JSON. @throws InvalidSubmissionError */
export type SubjectOf = (json: string) => string | null;

/**
 * Resolves the `subject` option of a definition. The function gets the payload as the handler does, so `create` and
 * `createFromJson` give the same subject.
 *
 * @throws InvalidOptionError
 */
export function subjectFunctionOf(option: unknown, schema: StandardSchema | undefined): SubjectOf | undefined {
  if (option === undefined) {
    return undefined;
  }
  if (typeof option !== 'function' || option.constructor.name === 'AsyncFunction') {
    throw new InvalidOptionError('subject', 'be a synchronous function that returns a string or null', option);
  }

  return json => {
    const payload = checkAgainstSchema(json, schema).output;
    return computeSubjectOrKey(option as (payload: unknown) => unknown, payload, json, ofSubject);
  };
}

/** How errors name the option, and what they advise for a missing payload field. */
interface Wording {
  readonly field: string;
  readonly advice: string;
}

const ofSubject: Wording = {
  field: 'subject',
  advice: 'For a generated id, use `stageAndFlush()`. For a job without a subject, return null.',
};

/** Calls a job's `subject` or a message's `key` function, and validates its result. @throws InvalidSubmissionError */
export function computeSubjectOrKey(
  subjectOf: (payload: unknown) => unknown,
  payload: unknown,
  json: string,
  wording: Wording,
): string | null {
  const subject = checkedSubject(returnedBy(subjectOf, payload, wording), wording.field);
  refuseMissingValue(wording.field, subject, json, wording.advice);

  return subject;
}

function returnedBy(subjectOf: (payload: unknown) => unknown, payload: unknown, { field }: Wording): unknown {
  try {
    const returned = subjectOf(payload);
    // A promise is refused later, and its rejection would end the process.
    if (typeof returned === 'object') void Promise.allSettled([Promise.resolve(returned)]);

    return returned;
  } catch (error) {
    throw new InvalidSubmissionError(field, 'return a string or null, but it threw an error', { cause: error });
  }
}

/** @throws InvalidSubmissionError */
export function checkedSubject(subject: unknown, field = 'subject'): string | null {
  return subject === null ? null : checkedName(field, subject);
}
