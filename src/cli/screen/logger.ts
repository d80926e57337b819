import type { Logger } from '../../index.ts';
import type { Screen } from './screen.ts';
import { styled } from './span.ts';

/** Prints the library's warnings, such as about dependent jobs that stay cancelled, as readable lines. */
export function loggerOf(notes: Screen): Logger {
  const tell = (_: object, message: string) => notes.line(styled('yellow', '! '), message);
  return { info: () => {}, warn: tell, error: tell };
}
