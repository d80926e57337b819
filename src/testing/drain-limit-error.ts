import { JobsError } from '../core/basics/errors.ts';

/** `drain()` reached its `limit` of attempts while jobs were still due. */
export class DrainLimitError extends JobsError {
  readonly code = 'DRAIN_LIMIT';
  readonly limit: number;

  constructor(limit: number) {
    super(
      `drain() ran ${limit} attempts and jobs are still due. Check whether a handler keeps staging its own ` +
        'job. If this many attempts are expected, as with a large batch, raise `limit`.',
    );
    this.limit = limit;
  }
}
