import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { JobLogLine } from '../../core/job/log.ts';
import { checkedInteger } from '../../core/job/option-checks.ts';
import type { AttemptSnapshot } from '../../core/job/snapshot.ts';

export interface AttemptsOptions {
  /**
   * Adds each executor's name and host, which are kept for a week after it has stopped. After that, an attempt has only
   * `executorId`, which the log entry `executor_started` has beside the name.
   * @default false
   */
  readonly executor?: boolean;
}

export interface LogsOptions {
  /** Reads only this many of the newest attempts that have lines. @default all */
  readonly lastAttempts?: number;
}

const allAttempts = 2 ** 31 - 1;
const executorsPerRead = 500;

export async function attemptsOf(store: Store, key: JobKey, options: AttemptsOptions): Promise<AttemptSnapshot[]> {
  const { executor = false } = checkKnown(options, ['executor']);
  if (typeof executor !== 'boolean') {
    throw new InvalidOptionError('executor', 'be a boolean', executor);
  }

  const attempts = await store.attempts(key);
  return executor ? withExecutors(store, attempts) : attempts;
}

async function withExecutors(store: Store, attempts: readonly AttemptSnapshot[]): Promise<AttemptSnapshot[]> {
  const executors = new Map<string, AttemptSnapshot['executor']>();
  for (const ids of slicesOf([...new Set(attempts.map(({ executorId }) => executorId))], executorsPerRead)) {
    for (const { id, name, host } of await store.executorNames(ids)) executors.set(id, Object.freeze({ name, host }));
  }

  return attempts.map(attempt => {
    const executor = executors.get(attempt.executorId);
    return executor === undefined ? attempt : Object.freeze({ ...attempt, executor });
  });
}

export function logsOf(store: Store, key: JobKey, options: LogsOptions): Promise<JobLogLine[]> {
  const { lastAttempts = allAttempts } = checkKnown(options, ['lastAttempts']);
  return store.logs(key, checkedInteger('lastAttempts', lastAttempts, 1, allAttempts));
}
