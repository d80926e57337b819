import { v4 as uuidV4 } from 'uuid';
import type { Tables } from '../../tables.ts';
import type { Claim } from '../../dialect.ts';
import { prepared, Raw, sql, type Statement } from '../../statement.ts';
import { hasState } from '../../conditions.ts';
import { executorMayStart, isStartable } from '../../claims/conditions.ts';
import { lockDueJobs } from './lock-due-jobs.ts';
import { startedJobs } from './started-jobs.ts';

/**
 * The literal LIMITs of the prepared claim statements. A literal LIMIT gives the planner a row estimate, and a bound
 * LIMIT outside it sets the batch size: with only a bound one, the generic plan expects a tenth of all due jobs.
 * Surplus rows aren't locked, because rows are locked as they are fetched. Small claims have their own statement,
 * because the plan for a large one would sort all of a small table.
 */
const plannedFor = [100, 500];

/**
 * Starts due jobs of the given lanes (a lane is one queue, name, version and priority). Rows are locked with
 * SKIP LOCKED, so concurrent claims neither collide nor wait.
 *
 * @param freeCapacity a query for a further limit on the number of jobs
 */
export function claimJobs(t: Tables, claim: Claim, freeCapacity?: Statement): Statement {
  const planned = plannedFor.find(most => claim.limit <= most);
  const update = startDueJobs(
    t,
    claim,
    sql`select ctid from due${freeCapacity ? sql` limit (${freeCapacity})` : sql``}`,
  );
  const statement = sql`
    with due as (${lockDueJobs(t, claim, new Raw(String(planned ?? Number(claim.limit))))}),
    ${startedJobs(t, update)}
  `;

  return planned === undefined ? statement : prepared(statement);
}

/**
 * The update that starts locked jobs.
 *
 * @param due a query for their `ctid`
 * @param also further assignments, each beginning with a comma
 */
export function startDueJobs(
  t: Tables,
  { executorId, now }: Pick<Claim, 'executorId' | 'now'>,
  due: Statement,
  also = sql``,
): Statement {
  return sql`
    update ${t.job} j
    set state = 'running', attempt_token = ${claimToken()}, executor_id = ${executorId}, attempt_count = j.attempt_count + 1,
        started_at = ${now}, finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1${also}
    where j.ctid = any(array(${due}))
      and ${hasState('j.state', 'queued')} and ${isStartable('j')}
      and ${executorMayStart(t, executorId)}
  `;
}

/**
 * A fencing token in UUIDv4 format for each job `j` of a claim: 24 random characters shared by the claim, then 12
 * hex digits of the row's `ctid`. Takes a third of the time of `gen_random_uuid` per row.
 */
function claimToken(): Statement {
  return sql`${uuidV4().slice(0, 24)} || encode(tidsend(j.ctid), 'hex')`;
}
