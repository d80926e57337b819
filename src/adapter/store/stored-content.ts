import type { StoredDeadLetter } from '../../core/contracts/messages.ts';
import type { DeadLetterDocument } from '../../core/messages/dead-letter-document.ts';
import type { ReceiptKey } from '../sql/inbox-dead-letters.ts';
import type { Run } from '../sql/statement.ts';
import type { TableRows } from '../sql/table-rows.ts';
import type { StoreDeps } from './store-deps.ts';

/**
 * An application without `keepDeadLetters` needs neither the content table nor privileges on it. Not cached, because
 * the migration and the grant may follow at any time.
 */
export function canReadContent({ dialect, session }: Pick<StoreDeps, 'dialect' | 'session'>, run: Run) {
  return dialect.hasTable(run, session.tables.content, 'select');
}

/** A document that was damaged by a manual edit is returned as the content, so that an operator can still see it. */
export function parseDocument(document: string): Pick<DeadLetterDocument, 'content' | 'key'> {
  try {
    const { content, key } = JSON.parse(document) as Partial<DeadLetterDocument>;
    return { content: typeof content === 'string' ? content : document, key: typeof key === 'string' ? key : null };
  } catch {
    return { content: document, key: null };
  }
}

export function toStored(state: TableRows['content']['state'], key: string | null, isOrdered = true): StoredDeadLetter {
  const isReplaying = state === 'queued' || state === 'running';
  const order = key !== null && !isOrdered && ({ isOrdered } as const);

  return Object.freeze({ key, isReplaying, isReplayable: state !== 'unreadable', ...order });
}

/** Identifies a receipt, or its content, in a Map. */
export function keyOf({ message_id, consumer }: ReceiptKey): string {
  return `${message_id}\0${consumer}`;
}
