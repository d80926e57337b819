import { ResultInvalidError } from '../../../core/basics/handler-errors.ts';
import type { Logger } from '../../../core/basics/logger.ts';
import type { AttemptRef, Settlement } from '../../../core/contracts/attempt.ts';
import type { RecoverAnswer } from '../../../core/contracts/job-store.ts';
import { resultIn } from '../../../core/contracts/store.ts';
import { isDataException, isRowRejected, withoutData } from '../../sql/database-errors.ts';

const maxLoggedJobs = 10;

/** The error to throw for settlements that couldn't be written. A retry can't store a result that is a bad value. */
export function settleError(settlements: readonly Settlement[], error: unknown): unknown {
  const cause = withoutData(error);

  return settlements.length === 1 && resultIn(settlements[0]!) !== null && isDataException(cause)
    ? new ResultInvalidError(`The database can't store the result: ${(cause as Error).message}`, { cause })
    : cause;
}

/**
 * Recovers attempts together or, if a constraint or trigger refuses a row such as a failure job, one by one. A refused
 * job stays running and counts as locked, so that it blocks neither the other jobs nor the start of an executor.
 */
export async function withRefusedSkipped(
  attempts: readonly AttemptRef[],
  recover: (attempts: readonly AttemptRef[]) => Promise<RecoverAnswer[]>,
  logger: Logger,
): Promise<RecoverAnswer[]> {
  let error: unknown;
  const unlessRefused = (some: readonly AttemptRef[]) =>
    recover(some).catch((thrown: unknown) => {
      error = withoutData(thrown);
      if (!isRowRejected(error) && !isDataException(error)) throw error;
      return null;
    });

  const together = await unlessRefused(attempts);
  if (together !== null) {
    return together;
  }

  const answers: RecoverAnswer[] = [];
  const refused: AttemptRef[] = [];
  for (const attempt of attempts) {
    const alone = await unlessRefused([attempt]);
    answers.push(alone?.[0] ?? 'locked');
    if (alone === null) refused.push(attempt);
  }

  if (refused.length > 0) {
    const jobs = refused.slice(0, maxLoggedJobs).map(({ scope, id }) => ({ scope, id }));
    logger.error(
      { event: 'recover_refused', count: refused.length, jobs, error },
      'the database refused to recover jobs or to insert their failure jobs; they stay running and are tried again',
    );
  }
  return answers;
}
