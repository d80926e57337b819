import { v4 as uuidV4 } from 'uuid';
import { sql, type Statement } from '../statement.ts';

/**
 * A fencing token in UUIDv4 format for each job `j` of a claim: 24 random characters shared by the claim, then 12
 * derived from the row's `ctid`. Takes a third of the time of `gen_random_uuid` per row.
 */
export function claimToken(): Statement {
  return sql`${uuidV4().slice(0, 24)} || right('00000000000' || translate(j.ctid::text, ',()', 'f'), 12)`;
}
