import { isStorable } from '../basics/text.ts';

const maxLength = 2048;
/** The rule for a result reference (the string that a handler returns), as error messages state it. */
export const resultRefRule = `a well-formed string of at most ${maxLength} characters without NUL`;

export function isResultRef(value: unknown): value is string {
  return typeof value === 'string' && value.length <= maxLength && isStorable(value);
}
