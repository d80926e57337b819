import { SignalRefusedError } from '../../src/index.ts';

/** For `signal().catch()`: returns the answer of a refused signal, and rethrows any other error. */
export function refusedAnswer(error: unknown): SignalRefusedError['answer'] {
  if (!(error instanceof SignalRefusedError)) throw error;
  return error.answer;
}
