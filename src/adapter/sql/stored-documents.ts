import { isContentOf } from './inbox-content.ts';
import type { ReceiptKey } from './inbox-dead-letters.ts';
import type { TextFunctions } from './search/filters.ts';
import { Raw, sql, type Selected, type Statement } from './statement.ts';
import { columnsOf, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

export type KeyedRow = TableRow<'content', 'message_id' | 'consumer' | 'ordering_key'>;

/** May have more rows, of other combinations of the ids and consumers. */
function contentOfReceipts(t: Tables, receipts: readonly ReceiptKey[]): Statement {
  const distinct = (column: keyof ReceiptKey) => [...new Set(receipts.map(receipt => receipt[column]))];
  const isSought = isContentOf(t, distinct('consumer'), distinct('message_id'));

  return sql`from ${t.content} ${t.syntax.useIndex('primary')} where ${isSought}`;
}

export function contentStates(t: Tables, receipts: readonly ReceiptKey[]) {
  return sql`select ${columnsOf('content', ['message_id', 'consumer', 'state'])} ${contentOfReceipts(t, receipts)}`;
}

/** Reads what is known of stored messages without their documents. `ordering_key` may be a hash. */
export function contentKeys(t: Tables, receipts: readonly ReceiptKey[]) {
  const columns = columnsOf('content', ['message_id', 'consumer', 'state', 'token', 'ordering_key', 'ordered']);
  return sql`select ${columns} ${contentOfReceipts(t, receipts)}`;
}

export function contentHeads(t: Tables, receipts: readonly ReceiptKey[], length: number) {
  const columns = columnsOf('content', [
    'message_id',
    'consumer',
    'state',
    'token',
    'source',
    'ordering_key',
    'ordered',
  ]);

  return sql<Selected<typeof columns> & { readonly head: string }>`
    select ${columns}, ${documentHead(length)} as head ${contentOfReceipts(t, receipts)}
  `;
}

/** The first characters of `document`. PostgreSQL reads and decompresses no more than those. */
export function documentHead(length: number): Raw {
  return new Raw(length === 0 ? `''` : length === Infinity ? 'document' : `substr(document, 1, ${length})`);
}

/** Scans a document for its `key` property. JSON escapes the quotes in a string, so the content can't imitate that. */
export function documentFromKey(t: Tables, { positionOf }: TextFunctions, receipt: ReceiptKey) {
  return sql<{ readonly from_key: string }>`
    select substr(document, ${positionOf}(document, ${'"key":'})) as from_key ${contentOfReceipts(t, [receipt])}
  `;
}

export function readDocument(t: Tables, receipt: ReceiptKey) {
  return sql`select ${columnsOf('content', ['state', 'token', 'source', 'ordered', 'document'])} ${contentOfReceipts(t, [receipt])}`;
}
