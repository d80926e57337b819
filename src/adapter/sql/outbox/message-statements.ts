import type { Micros } from '../../../core/basics/time.ts';
import type { Session } from '../session.ts';
import type { Command, Row, Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import type { MessageClaim, MessageOutcomeRow } from './outbox-claims.ts';

type Writer = Pick<Session, 'tables' | 'write'>;

/** The part of `SqlDialect` for the inbox and the outbox. */
export interface MessageStatements {
  /** Set if an insert locks the stored row whose key it repeats, until its transaction ends. */
  readonly locksDuplicates?: true;
  /** The size of the largest document that the database can store. @default no limit */
  readonly maxDocumentBytes?: number;
  /** Tens of thousands of inbox rows at most, among which to find stuck messages. */
  recentReceipts(tables: Tables): Statement;
  /** Rows with `key` and `createdAt`, among them that of the newest unfinished message of each ordering key. */
  newestOfKeys(session: Writer, keys: readonly string[]): Promise<Row[]>;
  /**
   * The oldest unfinished message (`key`, `id`, `isDue`) of each of up to `limit` ordering keys after `after`, in the
   * order of the keys.
   */
  firstOfKeys(tables: Tables, after: string, limit: number, now: Micros): Command;
  /** The ids of the due messages that have no ordering key, earliest `next_send_at` first. */
  dueMessageIds(tables: Tables, now: Micros, limit: number): Statement;
  /** Claims outbox messages for the outbox relay (`jobs.relay()`) and returns them. */
  claimMessages(session: Writer, claim: MessageClaim): Promise<Row[]>;
  /**
   * Records the outcomes of claimed messages. Returns the ids of those that were still held under the claim's fencing
   * token.
   */
  settleMessages(session: Writer, token: string, rows: readonly MessageOutcomeRow[]): Promise<Row[]>;
}
