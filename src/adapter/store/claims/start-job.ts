import type { Attempt } from '../../../core/contracts/attempt.ts';
import { isRealKey } from '../../../core/job/limit.ts';
import { limitLookup } from '../../../core/stores/executor-metadata.ts';
import { limitsOfJob, lockKey } from '../../sql/claims/keyed.ts';
import type { Start } from '../../sql/dialect.ts';
import { sessionWithin } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';
import type { StoreDeps } from '../store-deps.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';
import { freeCapacities } from './free-capacities.ts';

/** Starts one job by its scope and id. Like a claim, it locks a queue with a concurrency limit, then the limit key. */
export async function startJob(deps: StoreDeps, job: Omit<Start, 'lockedQueue'>): Promise<Attempt | null> {
  const { session, dialect, clock, held } = deps;
  const row = await dialect.startJob(session, { ...job, lockedQueue: null });
  if (row !== undefined) {
    return held.start(row, job, false);
  }

  const rows = await session.read(limitsOfJob(session.tables, job));
  const [limits] = rows;
  if (limits === undefined) {
    return null;
  }

  const lockedQueue = limits.max_running === null ? null : (limits.queue as string);
  const lockedKey = lockedKeyOf(
    limits,
    rows.map(({ metadata }) => metadata),
  );
  const { started, now } = await withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    if (lockedQueue !== null && (await freeCapacities(within, dialect, [lockedQueue])).get(lockedQueue) === 0) {
      return { started: undefined, now: job.now };
    }
    if (lockedKey?.limit) {
      await run(lockKey(session.tables, lockedKey.key));
    }

    // A start that is dated before the wait for the locks would leave the rate limit's period early.
    const start = { ...job, lockedQueue, lockedKey, now: clock.now() };
    return { started: await dialect.startJob(within, start), now: start.now };
  });

  return started === undefined ? null : held.start(started, { ...job, now }, lockedQueue !== null);
}

function lockedKeyOf({ limit_key: key, name, version }: Row, executors: readonly unknown[]): Start['lockedKey'] {
  const definition = { name: name as string, version: version as string };
  return isRealKey(key) ? { key, limit: limitLookup(executors)(definition) } : undefined;
}
