import type { RunningAttempt } from '../contracts/attempt.ts';
import type { RecoverAnswer, Recovered } from '../contracts/job-store.ts';

/** Pairs attempts with the results of `JobStore.recover()`, and keeps those that the call ended. */
export function recoveredOf(attempts: readonly RunningAttempt[], answers: readonly RecoverAnswer[]): Recovered[] {
  return attempts.flatMap((attempt, index) => {
    const state = answers[index]!;
    return isRecovered(state) ? [{ attempt, state }] : [];
  });
}

export function isRecovered(answer: RecoverAnswer | undefined): answer is Recovered['state'] {
  return answer === 'queued' || answer === 'interrupted' || answer === 'cancelled';
}
