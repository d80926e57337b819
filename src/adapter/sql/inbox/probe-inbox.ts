import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/**
 * Checks that the inbox is writable. No id is empty, so no row changes, but unlike a read it fails on a standby or
 * without the UPDATE privilege.
 */
export function probeInbox({ inbox }: Tables): Statement {
  return sql`update ${inbox} set token = null where message_id = '' and consumer = ''`;
}
