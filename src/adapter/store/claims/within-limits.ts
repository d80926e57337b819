import { byClaimOrder } from '../../sql/job-row.ts';
import { freeCapacities } from './free-capacities.ts';
import { groupsByUrgency } from './polled-lane.ts';
import { sessionWithin, type Row, type Session } from '../../sql/session.ts';
import type { Claim, SqlDialect, Start } from '../../sql/dialect.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';

/**
 * Claims from lanes, given in `byFirstJob` order, of which some have a concurrency limit. Their queue rows stay locked
 * from the count until the transaction ends.
 */
export function claimWithinLimits(session: Session, dialect: SqlDialect, claim: Claim): Promise<Row[]> {
  const capped = [...new Set(claim.lanes.filter(lane => lane.hasConcurrencyLimit).map(lane => lane.queue))].sort();

  return withIdleTimeout(session, dialect, async run => {
    const within = sessionWithin(session, run);
    const roomOf = await freeCapacities(within, dialect, capped);

    const claimed: Row[] = [];
    for (const { queue, lanes } of groupsByUrgency(claim.lanes)) {
      const room = queue === null ? Infinity : (roomOf.get(queue) ?? Infinity);
      const limit = Math.min(claim.limit - claimed.length, room);
      if (limit > 0) {
        const rows = await dialect.claimJobs(within, { ...claim, lanes, limit, from: null });
        claimed.push(...rows.sort(byClaimOrder));
        if (queue !== null) {
          roomOf.set(queue, room - rows.length);
        }
      }
    }

    return claimed;
  });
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
