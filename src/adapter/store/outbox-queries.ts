import { dateOf, type Clock } from '../../core/basics/clock.ts';
import type {
  MessagePosition,
  OutboxBacklog,
  OutboxChange,
  OutboxCounts,
  OutboxFilter,
  OutboxMessageSnapshot,
  OutboxQueries,
} from '../../core/contracts/messages.ts';
import { byFinishTime } from '../../core/internal-api/message-search.ts';
import { contentOf, type Message } from '../../core/messages/message.ts';
import { noteOf } from '../../core/rules/audit-note.ts';
import type { Hints } from '../../core/rules/notification-channel.ts';
import {
  countChangeable,
  countMessages,
  discardMessages,
  firstDue,
  listMessages,
  readMessage,
  repeatableMessageIds,
  resendMessages,
  unsentMessages,
  type ListedMessageRow,
  type MessageIdRow,
} from '../sql/outbox.ts';
import type { Session } from '../sql/session.ts';
import { AuditTrail } from './audit-trail.ts';
import type { StoreDeps } from './store-deps.ts';

/** The SQL behind the operator methods of `jobs.outbox`: lists, counts, resends and discards outgoing messages. */
export class MikroOrmOutboxQueries implements OutboxQueries {
  readonly #session: Session;
  readonly #searching: Session;
  readonly #audit: AuditTrail;
  readonly #clock: Clock;
  readonly #hints: Hints;

  constructor(deps: StoreDeps) {
    const { session, clock, hints } = deps;
    this.#audit = new AuditTrail(deps);
    this.#session = session;
    this.#searching = deps.searching ?? session;
    this.#clock = clock;
    this.#hints = hints;
  }

  async list(filter: OutboxFilter, after: MessagePosition | null, limit: number) {
    const order = byFinishTime in filter ? 'finished_at' : 'created_at';
    const { tables, read } = byFinishTime in filter ? this.#searching : this.#session;
    const rows = await read(listMessages(tables, filter, after, limit, order));

    return rows.map(row => ({
      message: toOutboxSnapshot(row),
      position: { at: Number(row[order]), id: row.id, consumer: '' },
    }));
  }

  async get(id: string): Promise<(OutboxMessageSnapshot & Message) | null> {
    const { tables, read } = this.#session;
    const [row] = await read(readMessage(tables, id));

    return row === undefined
      ? null
      : Object.freeze({ ...toOutboxSnapshot(row), content: contentOf(row.document) ?? row.document });
  }

  async counts(): Promise<OutboxCounts> {
    const { tables, read } = this.#session;
    const [row] = await read(countMessages(tables));

    return Object.freeze({ pending: Number(row!.pending), review: Number(row!.review), lagMs: await this.lagMs() });
  }

  async lagMs(): Promise<number> {
    const { tables, read } = this.#session;
    const [row] = await read(firstDue(tables));

    return this.#msSince(row!.firstDueAt);
  }

  async backlog(upTo: number): Promise<OutboxBacklog> {
    const { tables, read } = this.#session;
    const [row] = await read(unsentMessages(tables, upTo));

    return {
      lagMs: this.#msSince(row!.first_due_at),
      oldestMs: Math.max(this.#msSince(row!.oldest_pending), this.#msSince(row!.oldest_sending)),
      stopped: Number(row!.stopped),
    };
  }

  async changeable(filter: OutboxFilter, to: OutboxChange['to']) {
    const { tables, read } = this.#session;
    const [row] = await read(countChangeable(tables, filter, to));

    return { matched: Number(row!.matched), affected: Number(row!.open) };
  }

  async repeatableIds(filter: OutboxFilter): Promise<string[]> {
    const { tables, read } = this.#session;
    return (await read(repeatableMessageIds(tables, filter))).map(({ id }) => id);
  }

  async change(filter: OutboxFilter, { to, limit, ...by }: OutboxChange): Promise<number> {
    const isResent = to === 'resent';
    const statement = isResent ? resendMessages : discardMessages;
    const write = this.#audit.write(by, ({ id }: MessageIdRow) => {
      const message = { scope: null, id };
      return noteOf(isResent ? 'resend_message' : 'discard_message', message, isResent ? 'pending' : 'discarded');
    });
    const how = { actor: by.actor ?? null, limit, now: this.#clock.now() };
    const changed = await write(statement(this.#session.tables, filter, how));
    if (changed.length > 0) {
      // Notify after a discard too, because it unblocks the later messages with the same ordering key.
      this.#hints.send({ kind: 'message' });
    }

    return changed.length;
  }

  /** Returns 0 for null or a future time. */
  #msSince(instant: unknown): number {
    return instant === null ? 0 : Math.max(0, Math.floor((this.#clock.now() - Number(instant)) / 1000));
  }
}

export function toOutboxSnapshot(row: ListedMessageRow): OutboxMessageSnapshot {
  const state = row.state;
  const sendCount = Number(row.send_count);
  const instantOf = (value: unknown) => (value === null ? null : dateOf(Number(value)));

  return Object.freeze({
    id: row.id,
    name: row.name,
    version: row.version,
    destination: row.destination,
    key: row.ordering_key,
    state,
    stopCode: row.stop_code,
    mayHaveArrived: state !== 'sent' && sendCount > 0,
    sendCount,
    failureCount: Number(row.failure_count),
    lastError: row.last_error,
    nextSendAt: state === 'pending' || state === 'sending' ? instantOf(row.next_send_at) : null,
    sendBefore: instantOf(row.send_deadline),
    receipt: row.receipt,
    correlationId: row.correlation_id,
    changedBy: row.changed_by,
    createdAt: dateOf(Number(row.created_at)),
    finishedAt: instantOf(row.finished_at),
  });
}
