import { isLockTimeout } from '../../sql/database-errors.ts';
import { byClaimOrder } from '../../sql/job-row.ts';
import { freeCapacities } from './free-capacities.ts';
import { groupsByUrgency, type LaneGroup } from './polled-lane.ts';
import { sessionWithin, type Session } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';
import type { Claim, Lane, SqlDialect } from '../../sql/dialect.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';

/**
 * Claims from lanes, given in `byFirstJob` order, of which some have a concurrency limit. A queue's row stays locked
 * from the count of its running jobs until the claim commits. The lanes of a single queue are claimed in one round trip
 * where possible, so that the lock isn't held while the server waits for this process.
 *
 * Several queues share one transaction. Otherwise the jobs of the first would be `running` during the wait for the next
 * lock, and a shutdown or crash would leave them `interrupted` although they never began.
 */
export async function claimWithinLimits(session: Session, dialect: SqlDialect, claim: Claim): Promise<Row[]> {
  const { claimWithinLimit } = dialect;
  const groups = groupsOf(claim.lanes);
  const runBatch = claimWithinLimit && groups.length === 1 && (await session.batchRunner?.());

  if (runBatch) {
    try {
      const rows = await runBatch(() => claimWithinLimit(session.tables, { ...claim, from: null }, groups[0]!.queue!));
      return rows.sort(byClaimOrder);
    } catch (error) {
      if (!isLockTimeout(error)) {
        throw error;
      }
    }
  }

  return claimInTransaction(session, dialect, claim, groups);
}

/** Merges consecutive groups of the same queue, because one statement can claim several priorities in order. */
function groupsOf(due: readonly Lane[]): LaneGroup[] {
  const groups: LaneGroup[] = [];
  for (const { queue, lanes } of groupsByUrgency(due)) {
    const earlier = groups.at(-1)?.queue === queue ? groups.pop()!.lanes : [];
    groups.push({ queue, lanes: [...earlier, ...lanes] });
  }

  return groups;
}

function claimInTransaction(
  session: Session,
  dialect: SqlDialect,
  claim: Claim,
  groups: readonly LaneGroup[],
): Promise<Row[]> {
  const limited = [...new Set(groups.flatMap(({ queue }) => queue ?? []))].sort();

  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const roomOf: Map<string | null, number> = await freeCapacities(within, dialect, limited);
    const claimed: Row[] = [];

    for (const { queue, lanes } of groups) {
      const room = roomOf.get(queue) ?? Infinity;
      const limit = Math.min(claim.limit - claimed.length, room);
      if (limit > 0) {
        const rows = await dialect.claimJobs(within, { ...claim, lanes, limit, from: null });
        roomOf.set(queue, room - rows.length);
        claimed.push(...rows.sort(byClaimOrder));
      }
    }

    return claimed;
  });
}
