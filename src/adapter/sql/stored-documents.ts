import { isContentOf } from './inbox-content.ts';
import type { ReceiptKey } from './inbox-dead-letters.ts';
import type { TextFunctions } from './search/filters.ts';
import { Raw, sql, type Selected, type Statement } from './statement.ts';
import { columnsOf, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** May have more rows, of other combinations of the ids and consumers. */
function contentOfReceipts(t: Tables, receipts: readonly ReceiptKey[]): Statement {
  const distinct = (column: keyof ReceiptKey) => [...new Set(receipts.map(receipt => receipt[column]))];
  const isSought = isContentOf(t, distinct('consumer'), distinct('message_id'));

  return sql`from ${t.content} ${t.syntax.useIndex('primary')} where ${isSought}`;
}

export function contentStates(t: Tables, receipts: readonly ReceiptKey[]) {
  return sql`select ${columnsOf('content', ['message_id', 'consumer', 'state'])} ${contentOfReceipts(t, receipts)}`;
}

/**
 * Reads the keys of stored messages without their content. If `ordering_key` may be a hash, `from_key` is the document
 * from its `key` property on. JSON escapes the quotes in a string, so the content can't imitate that property.
 */
export function contentKeys(t: Tables, { positionOf }: TextFunctions, receipts: readonly ReceiptKey[]) {
  const columns = columnsOf('content', ['message_id', 'consumer', 'state', 'token', 'ordering_key', 'ordered']);

  return sql<Selected<typeof columns> & { from_key: string | null }>`
    select ${columns},
      case when length(ordering_key) = 64 then substr(document, ${positionOf}(document, ${'"key":'})) end as from_key
    ${contentOfReceipts(t, receipts)}
  `;
}

export const headLength = 100_000;

/** Reads the first `headLength` characters of each document. */
export function contentHeads(t: Tables, receipts: readonly ReceiptKey[]) {
  return sql<TableRow<'content', 'message_id' | 'consumer' | 'state' | 'document'>>`
    select message_id, consumer, state, substr(document, 1, ${new Raw(String(headLength))}) as document
    ${contentOfReceipts(t, receipts)}
  `;
}

export function readDocument(t: Tables, receipt: ReceiptKey) {
  return sql`select ${columnsOf('content', ['state', 'source', 'ordered', 'document'])} ${contentOfReceipts(t, [receipt])}`;
}
