import type { Attempt } from '../../../core/contracts/attempt.ts';
import type { KeyClaim } from '../../sql/claims/key-statements.ts';
import { isLockTimeout } from '../../sql/database-errors.ts';
import { byClaimOrder } from '../../sql/job-row.ts';
import { sessionWithin } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';
import { freeCapacities } from '../claims/free-capacities.ts';
import type { StoreDeps } from '../store-deps.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';

export interface KeyedAttempt {
  readonly key: string;
  readonly attempt: Attempt;
}

type UndatedClaim = Omit<KeyClaim, 'now'>;

/**
 * Locks the proposed keys and starts as many of their jobs as their limits allow. The lanes are either all in one queue
 * with a concurrency limit, whose row is locked first, or in queues without one.
 *
 * The clock is read after the waits for a connection and for locks: a start that is dated too early would leave the rate
 * limit's period early.
 *
 * @returns the attempts in the order of their turns
 */
export async function claimKeys(deps: StoreDeps, claim: UndatedClaim): Promise<KeyedAttempt[]> {
  const { queue, hasConcurrencyLimit } = claim.keys[0]!.lane;
  const limitedQueue = hasConcurrencyLimit ? queue : null;
  let now = 0;
  const dated = (): KeyClaim => ({ ...claim, now: (now = deps.clock.now()) });
  const rows =
    (await inBatch(deps, claim, limitedQueue, dated)) ?? (await inTransaction(deps, claim, limitedQueue, dated));

  return inTurns(rows, claim).map(row => ({
    key: row.limit_key as string,
    attempt: deps.held.start(row, { executorId: claim.executorId, now }, hasConcurrencyLimit),
  }));
}

/**
 * Claims in one round trip, so that no key is locked while the server waits for this process.
 *
 * @returns null if the claim needs a transaction
 */
async function inBatch(
  { session, dialect }: StoreDeps,
  { keys }: UndatedClaim,
  limitedQueue: string | null,
  dated: () => KeyClaim,
): Promise<Row[] | null> {
  const { claimInBatch } = dialect.keys;
  const runBatch = claimInBatch && (await session.batchRunner?.());
  const mayWaitWhenDated = limitedQueue !== null || !runBatch?.buildsOnConnection;
  if (!runBatch || (mayWaitWhenDated && keys.some(({ hasRate }) => hasRate))) {
    return null;
  }

  try {
    return await runBatch(() => claimInBatch(session.tables, dated(), limitedQueue));
  } catch (error) {
    if (!isLockTimeout(error)) {
      throw error;
    }
    // Wait for a queue, as other claims do, but not for a transaction that is inserting the row of one key.
    return limitedQueue === null ? [] : null;
  }
}

function inTransaction(
  { session, dialect }: StoreDeps,
  { keys, limit }: UndatedClaim,
  limitedQueue: string | null,
  dated: () => KeyClaim,
): Promise<Row[]> {
  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const capacities = limitedQueue === null ? [] : (await freeCapacities(within, dialect, [limitedQueue])).values();
    const room = Math.min(limit, ...capacities);
    if (room === 0) {
      return [];
    }

    const locked = await dialect.keys.lockKeys(run, session.tables, keys);
    return locked.length === 0 ? [] : dialect.keys.claimJobs(within, { ...dated(), keys: locked, limit: room });
  });
}

/** Sorts started jobs: the first of each key, then the second of each. */
function inTurns(rows: Row[], { keys }: UndatedClaim): Row[] {
  const next = new Map<unknown, number>(keys.map(({ key }, turn) => [key, turn]));

  return rows
    .sort(byClaimOrder)
    .map(row => {
      const turn = next.get(row.limit_key)!;
      next.set(row.limit_key, turn + keys.length);
      return { row, turn };
    })
    .sort((a, b) => a.turn - b.turn)
    .map(({ row }) => row);
}
