import { Raw, sql, type Statement } from '../../statement.ts';
import type { Tables } from '../../tables.ts';

/** The number of table pages to read: about 20,000 receipts (inbox rows). */
const pages = new Raw('500');

/**
 * Selects recently written receipts without an index. Reads the last pages of the table, and those around the receipt
 * that was processed last: after pruning, new rows fill the freed pages. PostgreSQL 13 has no TID range scan and would
 * read everything, so there it returns nothing if the table has more than 500 pages.
 */
export function recentReceipts({ inbox }: Tables): Statement {
  const size = sql`pg_relation_size(${inbox.sql}::text::regclass) / current_setting('block_size')::int`;
  const tail = sql`greatest(0, ${size} - ${pages})`;
  const lastProcessed = sql`(
    select (ctid::text::point)[0]::bigint from ${inbox}
    where state = 'processed' and finished_at is not null
    order by finished_at desc limit 1
  )`;
  const between = (from: Statement, to: Statement) => sql`
    select * from ${inbox}
    where ctid >= (select format('(%s,0)', ${from})::tid) and ctid < (select format('(%s,0)', ${to})::tid)
      and (select current_setting('server_version_num')::int >= 140000 or ${size} <= ${pages})
  `;

  return sql`
    ${between(tail, sql`${tail} + 2 * ${pages}`)}
    union all
    ${between(sql`greatest(0, ${lastProcessed} - ${pages})`, sql`least(${tail}, coalesce(${lastProcessed}, 0) + ${pages})`)}
  `;
}
