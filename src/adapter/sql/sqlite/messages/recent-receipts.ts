import { sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/** The last 20,000 receipts (inbox rows): a new row gets the highest rowid. */
export function recentReceipts({ inbox }: Tables): Statement {
  return sql`select * from ${inbox} where rowid > (select max(rowid) from ${inbox}) - 20000`;
}
