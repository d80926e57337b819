import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Changes no row, as no id is empty. Unlike a read, it fails on a standby and without the right to write. */
export function probeInbox({ inbox }: Tables): Statement {
  return sql`update ${inbox} set token = null where message_id = '' and consumer = '' returning message_id`;
}
