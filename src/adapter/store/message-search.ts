import { dateOf } from '../../core/basics/clock.ts';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import { isStorable } from '../../core/basics/text.ts';
import { QueryTooSlowError } from '../../core/contracts/operator-actions.ts';
import {
  messageMatcher,
  type FailureQuery,
  type MessageMatches,
  type MessageQuery,
  type ReceiptSnapshot,
  type ScanBounds,
  type TextQuery,
} from '../../core/input/message-search.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { isPermissionDenied } from '../sql/database-errors.ts';
import { discardedError } from '../sql/inbox.ts';
import type { ListedMessageRow } from '../sql/outbox.ts';
import {
  allReceipts,
  failingReceipts,
  finishedReceipts,
  messagesWithIds,
  messagesWithText,
  outboxRanges,
  partEnd,
  rangePart,
  receiptsWithIds,
  receiptsWithText,
  type FoundReceiptRow,
  type MessageRange,
} from '../sql/search/messages.ts';
import type { Session } from '../sql/session.ts';
import type { Statement, Value } from '../sql/statement.ts';
import type { StoreDeps } from './store-deps.ts';

/** Receipts are read for more messages than are listed, because the failing one may be among the others. */
const maxIds = 500;

/** One search of the outbox and the inbox, in statements that each scan a bounded number of rows. */
export class MessageSearch {
  readonly #deps: StoreDeps;
  readonly #session: Session;
  readonly #outgoing = new Map<string, ListedMessageRow>();
  readonly #receipts = new Map<string, FoundReceiptRow>();
  #stoppedBy: 'depth' | 'timeout' | null = null;
  #searchedTo = 0;

  constructor(deps: StoreDeps) {
    this.#deps = deps;
    this.#session = deps.searching ?? deps.session;
  }

  async find(query: MessageQuery): Promise<MessageMatches<ListedMessageRow>> {
    if (query.by === 'id') {
      await this.#findIds([query.id]);
      return this.#matches(Infinity);
    }

    await (query.by === 'text' ? this.#findText(query) : this.#findFailing(query));
    return this.#matches(query.limit);
  }

  async #findIds(candidates: readonly string[]): Promise<void> {
    const ids = [...new Set(candidates)].filter(isStorable);
    if (ids.length > 0) {
      this.#addOutgoing(await this.#read(messagesWithIds(this.#session.tables, ids)));
      this.#addReceipts(await this.#read(receiptsWithIds(this.#session.tables, ids)));
    }
  }

  async #findText(query: TextQuery): Promise<void> {
    const { text, mask } = query;
    const { search } = this.#deps.dialect;
    const { term, matches } = messageMatcher(text);
    const shows = (field: string | null) => field !== null && matches(field) && matches(mask(field));
    const scanReceipts = async (part: Statement, isUnfinished: boolean) => {
      const rows = await this.#read(receiptsWithText(search, part, term, isUnfinished));
      this.#addReceipts(rows.filter(row => matches(row.message_id) || shows(row.last_error)));
    };
    if (text === '') {
      return;
    }

    await this.#findIds([text, text.toLowerCase()]);
    for await (const part of this.#parts(outboxRanges, query)) {
      const rows = await this.#read(messagesWithText(search, part, term));
      this.#addOutgoing(rows.filter(row => matches(row.id) || shows(row.ordering_key) || shows(row.correlation_id)));
    }
    for await (const part of this.#unfinishedParts(query)) await scanReceipts(part, true);
    for await (const part of this.#parts(finishedReceipts, query)) await scanReceipts(part, false);
    await this.#findIds([...this.#outgoing.keys()].slice(0, maxIds));
  }

  async #findFailing(query: FailureQuery): Promise<void> {
    for await (const part of this.#unfinishedParts(query)) {
      const statement = failingReceipts(part, query.names, this.#deps.clock.now(), query.limit + 1);
      this.#addReceipts(await this.#read(statement, { needsTable: true }));
    }
  }

  /** Begins with the receipts that the overview examines, so that a message that it calls stuck is found. */
  async *#unfinishedParts(bounds: ScanBounds): AsyncGenerator<Statement> {
    yield this.#deps.dialect.recentReceipts(this.#session.tables);
    yield* this.#parts([allReceipts], bounds);
  }

  /** Yields a query for each part of the ranges, until enough rows of their table have matched. */
  async *#parts(ranges: readonly MessageRange[], { depth, limit }: ScanBounds): AsyncGenerator<Statement> {
    const { tables } = this.#session;
    const size = this.#deps.dialect.search.examinedPerStatement;

    for (const range of ranges) {
      const found = range.table === 'outbox' ? this.#outgoing : this.#receipts;
      let before: Value = null;
      for (let left = depth; left > 0; left -= size) {
        const [end]: Array<{ part_end: Value }> = await this.#read(
          partEnd(tables, range, before, Math.min(left, size)),
        );
        if (found.size > limit || this.#stoppedBy === 'timeout') return;

        yield rangePart(tables, range, end?.part_end ?? null, before);
        before = end?.part_end ?? null;
        if (before === null) break;
        // SQLite is synchronous: yield to the event loop.
        await nextTurn();
      }
      if (before !== null) {
        this.#stoppedBy ??= 'depth';
        this.#searchedTo = Math.max(this.#searchedTo, range.column === 'finished_at' ? Number(before) : 0);
      }
    }
  }

  /** A table that the database role can't read has no matches, because an application may use jobs without messages. */
  async #read<R>(statement: Statement<R>, { needsTable = false } = {}): Promise<R[]> {
    try {
      return await this.#session.read(statement);
    } catch (error) {
      if (error instanceof QueryTooSlowError) {
        this.#stoppedBy = 'timeout';
      } else if (needsTable || !(error instanceof SchemaMissingError || isPermissionDenied(error))) {
        throw error;
      }
      return [];
    }
  }

  #addOutgoing(rows: readonly ListedMessageRow[]): void {
    rows.forEach(row => this.#outgoing.set(row.id, row));
  }

  #addReceipts(rows: readonly FoundReceiptRow[]): void {
    rows.forEach(row => this.#receipts.set(`${row.message_id}\0${row.consumer}`, row));
  }

  async #matches(limit: number): Promise<MessageMatches<ListedMessageRow>> {
    const isMore = Math.max(this.#outgoing.size, this.#receipts.size) > limit;
    const outgoing = [...this.#outgoing.values()].slice(0, limit);
    const receipts = [...this.#receipts.values()]
      .sort((a, b) => Number(a.state === 'processed') - Number(b.state === 'processed'))
      .slice(0, limit);
    const withoutKey = receipts.map(row => row.message_id).filter(id => !this.#outgoing.has(id));
    if (withoutKey.length > 0) {
      this.#addOutgoing(await this.#read(messagesWithIds(this.#session.tables, withoutKey)));
    }

    return {
      outgoing,
      receipts: receipts.map(row => toReceipt(row, this.#outgoing.get(row.message_id))),
      stoppedBy: isMore ? 'limit' : this.#stoppedBy,
      searchedTo: this.#searchedTo === 0 ? null : dateOf(this.#searchedTo),
    };
  }
}

function toReceipt(row: FoundReceiptRow, sent: ListedMessageRow | undefined): ReceiptSnapshot {
  const instantOf = (value: unknown) => (value === null ? null : dateOf(Number(value)));
  const isDead = row.state !== 'processed' && row.finished_at !== null;

  return {
    id: row.message_id,
    consumer: row.consumer,
    name: row.name,
    version: row.version,
    // Another application may use the same ids.
    key: sent?.name === row.name ? sent.ordering_key : null,
    isInOutbox: sent?.name === row.name,
    state: isDead ? 'dead_lettered' : row.state,
    failureCount: Number(row.failure_count),
    lastError: row.last_error ?? (isDead ? discardedError : null),
    nextAttemptAt: isDead ? null : instantOf(row.lease_until ?? row.next_attempt_at),
    receivedAt: dateOf(Number(row.received_at)),
    finishedAt: instantOf(row.finished_at),
  };
}
