import { InvalidSubmissionError } from '../../core/basics/errors.ts';
import { ResultInvalidError } from '../../core/basics/handler-errors.ts';
import { jsonTextWithoutEntities } from '../../core/job/payload.ts';

/** Serializes the value of a step; null for `undefined`. @throws ResultInvalidError */
export function stepValueText(name: string, value: unknown): string | null {
  try {
    return value === undefined ? null : jsonTextWithoutEntities(value);
  } catch (error) {
    const rule = error instanceof InvalidSubmissionError ? error.rule : 'be JSON-serializable';
    throw new ResultInvalidError(
      `The value of the step "${name}" must ${rule.replace('; the payload is', '; it is')}.`,
      {
        cause: (error as Error).cause,
      },
    );
  }
}

/** @throws ResultInvalidError also for a Date, with which a page would repeat or skip the rows of one millisecond */
export function cursorText(name: string, cursor: unknown): string | null {
  const text = stepValueText(name, cursor);
  if (hasDate(cursor)) {
    throw new ResultInvalidError(
      `The cursor of "${name}" must not contain a Date, which loses the microseconds of a timestamp column. Use an id, ` +
        'or select the timestamp as a string.',
    );
  }

  return text;
}

function hasDate(value: unknown): boolean {
  let isFound = false;
  JSON.stringify(value, function (this: Record<string, unknown>, key, member: unknown) {
    isFound ||= Object.prototype.toString.call(this[key]) === '[object Date]';
    return member;
  });

  return isFound;
}
