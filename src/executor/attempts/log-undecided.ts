import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import { attemptFields } from '../../core/events/attempt-fields.ts';

export function logUndecided(logger: Logger, attempt: Attempt, error: unknown): void {
  logger.error(
    { event: 'attempt_undecided', ...attemptFields(attempt), error },
    'could not determine the outcome of an attempt; the job stays running',
  );
}
