import type { Logger } from '../../core/basics/logger.ts';
import type { Attempt } from '../../core/contracts/attempt.ts';
import type { ExecutorEnvironment } from '../../core/contracts/executor-environment.ts';
import { attemptFields } from '../../core/events/events.ts';

/** Warns if a handler has returned or is suspended with changes in its EntityManager that are never written. */
export function warnOfUnwritten<Em>(
  { environment, logger }: { readonly environment: ExecutorEnvironment<Em>; readonly logger: Logger },
  attempt: Attempt,
  em: Em,
): void {
  if (environment.hasUnflushed?.(em)) {
    logger.warn(
      { event: 'unflushed_work', ...attemptFields(attempt) },
      'a handler created, changed or removed entities without flushing, so those changes were not written; ' +
        'call `job.em.flush()` or use `job.transactional()`',
    );
  }
  if (environment.hasOpenTransaction?.(em)) {
    logger.warn(
      { event: 'open_transaction', ...attemptFields(attempt) },
      'a handler ended without committing a transaction that it began, so the transaction is rolled back; ' +
        'commit it, or use `job.transactional()`',
    );
  }
}
