import type { Repair } from '../../../core/contracts/repair.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * Updates a queued or awaiting job. A concurrent claim either wins, and nothing is updated, or gets the updated job.
 */
export function repairJob(t: Tables, scopeHash: string, id: string, how: Repair): Statement {
  return sql`
    update ${t.job}
    set ${repairedColumns(how)}
        changed_by = ${how.actor ?? null},
        revision = revision + 1
    where scope_hash = ${scopeHash} and id = ${id} and state in ('queued', 'awaiting') and ${isSameDefinition(how)}
    returning state
  `;
}

/**
 * The assignments of a repair, each ending in a comma. The original queue is kept in `initial_queue`, because a
 * repeated submission is compared with it.
 */
export function repairedColumns({ repair, priority, queue }: Repair): Statement {
  return sql`
    ${repair === undefined ? sql`` : sql`payload_override = ${repair.payload},`}
    ${priority === undefined ? sql`` : sql`priority = ${priority},`}
    ${queue === undefined ? sql`` : sql`initial_queue = coalesce(initial_queue, queue), queue = ${queue},`}
  `;
}

/** A repaired payload applies only to a job of the definition that it was created with. */
export function isSameDefinition({ repair }: Repair): Statement {
  return repair === undefined ? sql`1 = 1` : sql`name = ${repair.name} and version = ${repair.version}`;
}
