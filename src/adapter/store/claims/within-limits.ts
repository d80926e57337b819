import { byClaimOrder } from '../../sql/job-row.ts';
import { freeCapacities } from './free-capacities.ts';
import { groupsByUrgency, type LaneGroup } from './polled-lane.ts';
import { sessionWithin, type Row, type Session } from '../../sql/session.ts';
import type { Claim, Lane, SqlDialect, Start } from '../../sql/dialect.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';

/** A claim in a transaction takes at least this many round trips: begin, timeout, lock, count, claim and commit. */
const tripsOfTransaction = 6;

type ClaimGroup = (claim: Claim, queue: string | null) => Promise<Row[]>;

/**
 * Claims from lanes, given in `byFirstJob` order, of which some have a concurrency limit. A queue's row stays locked
 * from the count of its running jobs until the claim commits. Where possible, each group of lanes is claimed in one
 * round trip, so that the lock is never held while the server waits for this process.
 */
export async function claimWithinLimits(session: Session, dialect: SqlDialect, claim: Claim): Promise<Row[]> {
  const { claimWithinLimit } = dialect;
  const groups = groupsOf(claim.lanes);
  const runBatch = claimWithinLimit && groups.length <= tripsOfTransaction && (await session.batchRunner?.());
  if (!runBatch) {
    return claimInTransaction(session, dialect, claim, groups);
  }

  return claimGroups(claim, groups, (part, queue) =>
    queue === null ? dialect.claimJobs(session, part) : runBatch(claimWithinLimit(session.tables, part, queue)),
  );
}

/** Starts one job of `queue`, if the queue is below its concurrency limit. */
export function startWithinLimit(
  session: Session,
  dialect: SqlDialect,
  job: Omit<Start, 'lockedQueue'>,
  queue: string,
): Promise<Row | undefined> {
  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const room = (await freeCapacities(within, dialect, [queue])).get(queue) ?? Infinity;
    return room > 0 ? dialect.startJob(within, { ...job, lockedQueue: queue }) : undefined;
  });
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

    return claimGroups(claim, groups, async (part, queue) => {
      const room = roomOf.get(queue) ?? Infinity;
      const rows = room > 0 ? await dialect.claimJobs(within, { ...part, limit: Math.min(part.limit, room) }) : [];
      roomOf.set(queue, room - rows.length);
      return rows;
    });
  });
}

async function claimGroups(claim: Claim, groups: readonly LaneGroup[], claimGroup: ClaimGroup): Promise<Row[]> {
  const claimed: Row[] = [];
  for (const { queue, lanes } of groups) {
    const limit = claim.limit - claimed.length;
    if (limit > 0) {
      claimed.push(...(await claimGroup({ ...claim, lanes, limit, from: null }, queue)).sort(byClaimOrder));
    }
  }

  return claimed;
}
