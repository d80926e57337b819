import type { Micros } from '../../../core/basics/clock.ts';
import { detailMarkers } from '../../../core/input/error-summary.ts';
import { oneOf } from '../conditions.ts';
import { isReceiptOfContent, storedKey } from '../inbox-content.ts';
import { listedColumns, type ListedMessageRow } from '../outbox.ts';
import { list, Raw, sql, type Selected, type Statement, type Value } from '../statement.ts';
import { documentHead } from '../stored-documents.ts';
import { sqlNull } from '../syntax.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import type { TextFunctions } from './filters.ts';

/** The rows of one index that meet `where`. A search reads them in parts, by descending `column`. */
export interface MessageRange {
  readonly table: 'inbox' | 'outbox';
  readonly index: string;
  readonly where: string;
  readonly column: string;
}

export const outboxRanges = [
  stateRange('outbox', 'review', 'review', 'created_at'),
  stateRange('outbox', 'pending', 'unsent', 'next_send_at'),
  stateRange('outbox', 'sending', 'unsent', 'next_send_at'),
  stateRange('outbox', 'sent'),
];
export const finishedReceipts = [stateRange('inbox', 'dead_lettered'), stateRange('inbox', 'processed')];
/** Only the primary key covers unfinished receipts on every database. */
export const allReceipts: MessageRange = { table: 'inbox', index: 'primary', where: '1 = 1', column: 'message_id' };

function stateRange(
  table: MessageRange['table'],
  state: string,
  index = 'finished',
  column = 'finished_at',
): MessageRange {
  const where = `state = '${state}' and ${column} is not null`;
  return { table, index: `durable_${table}_message_${index}`, where, column };
}

/** The lower bound of the next `count` rows. No row if the range has no more than those. */
export function partEnd(t: Tables, range: MessageRange, before: Value, count: number) {
  return sql<{ part_end: Value }>`
    select ${new Raw(range.column)} as part_end ${inOrder(t, range, null, before)} limit 1 offset ${t.syntax.limit(count)}
  `;
}

/** One part of a range. The limit cuts nothing off: it keeps the outer conditions from changing the plan. */
export function rangePart(t: Tables, range: MessageRange, from: Value, before: Value): Statement {
  const columns = range.table === 'outbox' ? listedColumns : sql`${receiptColumns}, last_error`;
  return sql`select ${columns} ${inOrder(t, range, from, before)} limit ${t.syntax.limit(2 ** 31 - 1)}`;
}

function inOrder(t: Tables, range: MessageRange, from: Value, before: Value): Statement {
  const column = new Raw(range.column);

  return sql`
    from ${t[range.table]} ${t.syntax.useIndex(range.index)}
    where ${new Raw(range.where)}
      ${from === null ? sql`` : sql`and ${column} >= ${from}`} ${before === null ? sql`` : sql`and ${column} < ${before}`}
    order by ${column} desc
  `;
}

export function messagesWithText(search: TextFunctions, part: Statement, text: string) {
  const has = (column: string) => search.containsText(new Raw(column), text);

  return sql<ListedMessageRow>`
    select * from (${part}) as part where ${has('id')} or ${has('ordering_key')} or ${has('correlation_id')}
  `;
}

export function messagesWithIds({ outbox, syntax }: Tables, ids: readonly string[]) {
  return sql`select ${listedColumns} from ${outbox} ${syntax.useIndex('primary')} where id in (${list(ids)})`;
}

export function documentsWithIds({ outbox, syntax }: Tables, ids: readonly string[], headLength: number) {
  const columns = columnsOf('outbox', ['id', 'name', 'ordering_key']);

  return sql<Selected<typeof columns> & { readonly head: string }>`
    select ${columns}, ${documentHead(headLength)} as head
    from ${outbox} ${syntax.useIndex('primary')} where id in (${list(ids)})
  `;
}

/** Uses the primary key, because a table scan would first read all the pages that pruning has emptied. */
export function anyRow(t: Tables, table: MessageRange['table']) {
  return sql`select 1 as found from ${t[table]} order by ${new Raw(table === 'inbox' ? 'message_id' : 'id')} desc limit 1`;
}

const receiptColumns = columnsOf('inbox', [
  'message_id', 'consumer', 'name', 'version', 'state', 'failure_count', 'lease_until', 'next_attempt_at', 'received_at',
  'finished_at',
]); // prettier-ignore

export type FoundReceiptRow = Selected<typeof receiptColumns> & { readonly last_error: string | null };

export function receiptsWithIds({ inbox, syntax }: Tables, ids: readonly string[]) {
  return sql<FoundReceiptRow>`
    select ${receiptColumns}, last_error from ${inbox} ${syntax.useIndex('primary')} where message_id in (${list(ids)})
  `;
}

/** The unprocessed receipts of the stored messages with exactly this key. Backwards, waiting ones can't displace their holder. */
export function receiptsWithKey({ inbox, content, syntax }: Tables, key: string, limit: number) {
  return sql<FoundReceiptRow>`
    select ${receiptColumns}, last_error
    from (
      select message_id as stored_id, consumer as stored_consumer
      from ${content} ${syntax.useIndex('durable_inbox_content_key')}
      where ${syntax.seek('ordering_key', sql`${storedKey(key)}`)}
      order by ordering_key desc, consumer desc, state desc, ordinal desc limit ${limit}
    ) as c
    cross join ${inbox} ${syntax.useIndex('primary')}
    where message_id = stored_id and consumer = stored_consumer and (state <> 'processed') is true
  `;
}

/**
 * Reads only the first line of an error that has no cause, because stack traces are long and full of numbers.
 *
 * @param keysIn the tables, if the keys of stored messages are searched too
 * @param withAllErrors whether every receipt with an error is returned
 */
export function receiptsWithText(
  search: TextFunctions,
  part: Statement,
  text: string,
  { isUnfinished, keysIn, withAllErrors }: { isUnfinished: boolean; keysIn: Tables | null; withAllErrors: boolean },
) {
  const lineEnd = sql`${search.positionOf}(last_error, ${'\n'})`;
  const [cause, issue] = detailMarkers.map(marker => sql`${search.positionOf}(last_error, ${marker})`);
  const has = (column: string) => search.containsText(new Raw(column), text);
  const key =
    keysIn &&
    sql`case when r.state <> 'processed' then (
      select c.ordering_key from ${keysIn.content} c ${keysIn.syntax.useIndex('primary')} where ${isReceiptOfContent}
    ) end`;

  return sql<FoundReceiptRow & { readonly stored_key: string | null }>`
    select * from (
      select ${receiptColumns}, ${key ?? sqlNull} as stored_key,
        case
          when ${lineEnd} > 0 and ${cause!} = 0 and ${issue!} = 0 then substr(last_error, 1, ${lineEnd} - 1)
          else last_error
        end as last_error
      from (${part}) as r
      ${isUnfinished ? sql`where state in ('processing', 'failed')` : sql``}
    ) as receipt
    where ${has('message_id')} or ${withAllErrors ? sql`last_error is not null` : has('last_error')}
      ${key ? sql`or ${has('stored_key')}` : sql``}
  `;
}

/** The receipts that are due last come first, so that those that no broker redelivers can't fill the list. */
export function failingReceipts(part: Statement, names: readonly string[] | undefined, now: Micros, limit: number) {
  const dueAt = sql`coalesce(lease_until, next_attempt_at, 0)`;

  return sql<FoundReceiptRow>`
    select ${receiptColumns}, last_error from (${part}) as part
    where finished_at is null and (failure_count > 0 or ${dueAt} < ${now}) ${oneOf(sql`name`, names)}
    order by ${dueAt} desc
    limit ${limit}
  `;
}
