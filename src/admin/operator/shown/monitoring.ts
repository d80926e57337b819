import type { ExecutorProblem } from '../../../index.ts';
import { plainMask } from './job-mask.ts';
import type { Reader } from './reader.ts';

/** A problem's message may quote an error of the application or the database. */
export function shownProblem(reader: Reader, { code, message }: ExecutorProblem): ExecutorProblem {
  return { code, message: reader.mayReadPayloads ? plainMask(reader).text(message) : code };
}
