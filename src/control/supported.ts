import { InvalidOptionError } from '../core/basics/errors.ts';

/** @throws InvalidOptionError if the store doesn't implement the optional method */
export function supported<T>(answer: Promise<T> | undefined, option: string): Promise<T> {
  if (answer === undefined) {
    throw new InvalidOptionError(option, 'be used with a store that supports this call', undefined);
  }

  return answer;
}
