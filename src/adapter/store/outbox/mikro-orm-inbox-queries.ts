import type { Clock } from '../../../core/basics/clock.ts';
import { sha256 } from '../../../core/basics/sha256.ts';
import { noteOf } from '../../../core/stores/audit-note.ts';
import type { DoneBy } from '../../../core/contracts/audit-queries.ts';
import { dateOf } from '../../../core/basics/time.ts';
import type { Hints } from '../../../core/stores/notification-channel.ts';
import type {
  InboxFilter,
  InboxQueries,
  ReplayAnswer,
  StuckCriteria,
} from '../../../core/contracts/messages/inbox-queries.ts';
import type { MessagePosition } from '../../../core/contracts/messages/message-position.ts';
import { contentOf } from '../../../core/messages/message.ts';
import {
  discardedError,
  listDeadLettered,
  receiptExists,
  resendSentMessage,
  reviveReceipt,
  stuckReceipts,
} from '../../sql/inbox.ts';
import { readMessage } from '../../sql/outbox.ts';
import type { Session } from '../../sql/session.ts';
import type { Row } from '../../sql/statement.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { AuditTrail } from '../audit/audit-trail.ts';
import type { StoreDeps } from '../store-deps.ts';

/** The SQL behind `jobs.inbox`: lists and replays dead-lettered incoming messages, and finds stuck consumers. */
export class MikroOrmInboxQueries implements InboxQueries {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #audit: AuditTrail;
  readonly #clock: Clock;
  readonly #hints: Hints;

  constructor(deps: StoreDeps) {
    const { session, clock, hints } = deps;
    this.#audit = new AuditTrail(deps);
    this.#session = session;
    this.#dialect = deps.dialect;
    this.#clock = clock;
    this.#hints = hints;
  }

  async list(filter: InboxFilter, after: MessagePosition | null, limit: number) {
    const { tables, read } = this.#session;
    const rows = await read(listDeadLettered(tables, filter, after, limit));

    return rows.map(row => ({
      message: Object.freeze({
        id: row.message_id as string,
        consumer: row.consumer as string,
        name: row.name as string,
        version: row.version as string,
        failureCount: Number(row.failure_count),
        lastError: listedError(row),
        receivedAt: dateOf(Number(row.received_at)),
        deadLetteredAt: dateOf(Number(row.finished_at)),
      }),
      position: { at: Number(row.finished_at), id: row.message_id as string, consumer: row.consumer as string },
    }));
  }

  async stuck(criteria: StuckCriteria, limit: number): Promise<readonly string[]> {
    const { tables, read } = this.#session;
    const rows = await read(stuckReceipts(this.#dialect.recentReceipts(tables), criteria, limit));

    return rows.map(row => row.consumer as string);
  }

  async replay(messageId: string, consumer: string, by: DoneBy): Promise<ReplayAnswer> {
    const { tables, atomically } = this.#session;
    const now = this.#clock.now();

    const answer = await atomically<ReplayAnswer>(async run => {
      const [receipt] = await run(reviveReceipt(tables, messageId, consumer, now));
      if (receipt === undefined) {
        const found = await run(receiptExists(tables, messageId, consumer));
        return found.length > 0 ? 'not_dead_lettered' : 'not_found';
      }

      // Resend from this outbox only if it holds the very same message: another application may use the same ids.
      const [sent] = await run(readMessage(tables, messageId));
      const document = sent?.document as string | undefined;
      const isSame =
        document !== undefined &&
        sent!.name === receipt.name &&
        sent!.version === receipt.version &&
        sha256(contentOf(document) ?? '') === receipt.contentHash;
      const again = isSame ? await run(resendSentMessage(tables, messageId, sha256(document), now)) : [];
      const answer = again.length > 0 ? 'resent' : 'waits_for_delivery';
      const message = { scope: null, id: messageId };
      await this.#audit.note(run, by, [noteOf('replay_message', message, answer, { consumer })]);
      return answer;
    });
    if (answer === 'resent') {
      this.#hints.send({ kind: 'message' });
    }

    return answer;
  }
}

function listedError(row: Row): string | null {
  const lastError = row.last_error as string | null;
  if (row.state === 'dead_lettered') {
    return lastError;
  }

  return lastError === null ? discardedError : `${discardedError}\nlast error: ${lastError}`;
}
