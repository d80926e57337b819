import { randomUUID } from 'node:crypto';
import { microsOfMs, uptime, type Clock, type Micros } from '../../core/basics/clock.ts';
import type {
  ClaimedMessages,
  MessageClaimRequest,
  MessageOutcome,
  OnRowRefused,
  OutboxStore,
  StoredMessage,
} from '../../core/contracts/messages.ts';
import type { HintListener } from '../../core/contracts/claims.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import type { Hints } from '../../core/rules/notification-channel.ts';
import { withPriority } from '../../core/loops/connection-priority.ts';
import { isRowRejected } from '../sql/database-errors.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import {
  anyDue,
  deleteFinishedMessages,
  deleteMessagesById,
  finishedMessageIds,
  maxDueMessages,
  neverClaimed,
  type ClaimedMessageRow,
  type MessageClaim,
  type MessageOutcomeRow,
} from '../sql/outbox.ts';
import type { SchemaCheck } from '../sql/schema-check.ts';
import type { Session } from '../sql/session.ts';
import { countOf, DueFloor } from './due-floor.ts';

/** How long claims resume from `#cursor` before they scan from the floor again. */
const cursorTtl: Micros = 1_000_000;
/** How long claims assume a backlog after `dueKeys` has found one, and don't repeat that statement. */
const backlogTtl: Micros = 1_000_000;
/** How many ordering keys a scan reads with one statement, unless the batch is larger. */
const keyPageSize = 500;
/** The pause after a scan of the keys, as a multiple of its duration: busy keys keep three quarters of the time. */
const pauseFactor = 3;
/**
 * Bounds that pause, for each waiting key that the scan has passed. Without waiting keys there is none, and a scan that
 * was slow for another reason, such as a wait for a connection, doesn't hold back other keys.
 */
const maxPausePerKey: Micros = 1000;

interface OutboxDeps {
  readonly session: Session;
  readonly dialect: SqlDialect;
  readonly schema: Pick<SchemaCheck, 'beforeStart'>;
  readonly clock: Clock;
  readonly hints: Hints;
}

/**
 * The outbox store of one relay (`jobs.relay()`), which claims outgoing messages and publishes them. It keeps a claim
 * cursor, so each relay needs its own instance.
 */
export class MikroOrmOutboxStore implements OutboxStore {
  readonly #deps: OutboxDeps;
  /**
   * The claim cursor: messages due before this time have been claimed. While a long transaction keeps an old snapshot
   * open, the index keeps the dead entries of sent messages, and a claim from the beginning would scan them all.
   */
  #cursor: Micros = 0;
  #cursorSince: Micros = 0;
  readonly #floor = new DueFloor();
  #backlogFoundAt: Micros = -Infinity;
  /** Where `#scanKeys` resumes: the last ordering key (whose messages are sent in order) that it read. */
  #lastKey = '';
  #scanPause: { readonly since: Micros; readonly length: Micros } = { since: 0, length: 0 };
  /** The keys of the last `#claimFirstOfKeys`. */
  #busyKeys: readonly string[] = [];
  /** Whether the last claim of messages without a key filled its batch. */
  #hasUnorderedBacklog = false;
  readonly #refused = { claim: new RefusedRows(), settle: new RefusedRows(), prune: new RefusedRows() };

  constructor(deps: OutboxDeps) {
    this.#deps = deps;
  }

  check(): Promise<void> {
    return this.#deps.schema.beforeStart(this.#deps.session, 'relay');
  }

  async isAnyDue(): Promise<boolean> {
    const { tables, read } = this.#deps.session;
    // The relay claims nothing while its poll waits for a connection.
    const [row] = await withPriority(() => read(anyDue(tables, this.#deps.clock.now())));
    if (row!.isAnyDue) {
      this.#floor.lowerTo(0);
    }

    return Boolean(row!.isAnyDue);
  }

  async claim(request: MessageClaimRequest, onRefused?: OnRowRefused): Promise<ClaimedMessages> {
    const { isOrdered, limit, leaseMs, except = [] } = request;
    const now = this.#deps.clock.now();
    const spread = microsOfMs(leaseMs);
    const mark = { token: randomUUID(), now, leaseUntil: now + spread, spread };
    const claim = { mark, limit, skipped: new Set([...except, ...this.#refused.claim.ids]), onRefused };
    // The lease runs from here until `settle()`, including the waits for a connection.
    const rows = await withPriority(() => (isOrdered ? this.#claimOrdered(claim) : this.#claimUnordered(claim)));
    if (!isOrdered) this.#hasUnorderedBacklog = rows.length === limit;

    // RETURNING follows the rows' physical order, which changes when the database reuses the space of deleted rows.
    const messages = rows.map(toStored).sort((a, b) => a.createdAt - b.createdAt);

    return { token: mark.token, leaseUntil: mark.leaseUntil, messages };
  }

  async settle(
    token: string,
    outcomes: readonly MessageOutcome[],
    onRefused?: OnRowRefused,
  ): Promise<ReadonlySet<string>> {
    const now = this.#deps.clock.now();
    const rows = outcomes.map(outcome => outcomeRow(outcome, now));
    // Reset the cursor if a message becomes due again at or before it.
    if (rows.some(({ new_next_send_at: at }) => at !== undefined && at <= this.#cursor)) {
      this.#cursor = 0;
    }
    this.#floor.lowerTo(Math.min(...rows.map(row => row.new_next_send_at ?? Infinity)));

    const write = (some: readonly MessageOutcomeRow[]) =>
      withPriority(() => this.#deps.dialect.settleMessages(this.#deps.session, token, some));
    return new Set((await this.#refused.settle.write(rows, write, onRefused)).map(({ id }) => id));
  }

  async prune(finishedBefore: Micros, limit: number, onRefused?: OnRowRefused): Promise<number> {
    const { tables, read, write } = this.#deps.session;
    const skipped = this.#refused.prune.ids;
    const deleted =
      skipped.size > 0 ? null : await unlessRefused(write(deleteFinishedMessages(tables, finishedBefore, limit)));
    if (deleted !== null) {
      return deleted.length;
    }

    const finished = await read(finishedMessageIds(tables, finishedBefore, limit + skipped.size));
    const chosen = without(finished, skipped).slice(0, limit);
    if (chosen.length > 0) {
      const remove = (some: readonly Identified[]) => write(deleteMessagesById(tables, idsOf(some), finishedBefore));
      await this.#refused.prune.write(chosen, remove, onRefused);
    }

    // Rows that a constraint or trigger kept from being deleted count too, so that the caller continues with the rows
    // after them.
    return chosen.length;
  }

  async neverClaimed(before: Micros): Promise<{ readonly count: number; readonly since: Micros } | null> {
    const { tables, read } = this.#deps.session;
    const [row] = await read(neverClaimed(tables, before));

    return Number(row!.count) === 0 ? null : { count: Number(row!.count), since: Number(row!.since) };
  }

  subscribe(listener: HintListener): () => Promise<void> {
    return this.#deps.hints.subscribe(hint => {
      if (hint.kind === 'message') this.#floor.lowerTo(hint.since ?? 0);
      if (hint.kind === 'missed') this.#floor.lowerTo(0);
      listener(hint);
    });
  }

  /**
   * Claims due messages without an ordering key, in one statement. If some must be skipped (`request.except`, or rows
   * that a constraint or trigger refused), it reads the ids first.
   */
  async #claimUnordered(claim: Claim): Promise<ClaimedMessageRow[]> {
    const { mark, limit, skipped } = claim;
    const rows = skipped.size > 0 ? null : await unlessRefused(this.#claimDue(mark, limit));
    if (rows !== null) {
      return rows;
    }

    const { tables, read } = this.#deps.session;
    const due = await read(this.#deps.dialect.dueMessageIds(tables, mark.now, limit + skipped.size));
    return this.#claimById(without(due, skipped).slice(0, limit), claim);
  }

  async #claimDue(mark: Mark, limit: number): Promise<ClaimedMessageRow[]> {
    if (mark.now - this.#cursorSince > cursorTtl || mark.now < this.#cursorSince) {
      this.#cursor = 0;
      this.#cursorSince = mark.now;
    }

    const floor = this.#floor.unordered;
    const from = Math.max(this.#cursor, floor);
    const rows = await this.#claimRows({ ...mark, of: 'unordered', from, limit });
    if (rows.length > 0) {
      // Only first sends advance the cursor: their due time is their creation time. The claim has overwritten the due
      // time of the others.
      const firsts = rows.filter(({ sendCount }) => Number(sendCount) === 1).map(row => Number(row.createdAt));
      this.#cursor = Math.max(from, ...firsts.map(createdAt => Math.min(createdAt, mark.now)));
      return rows;
    }
    if (from === floor) {
      return [];
    }

    this.#cursor = 0;
    return this.#claimRows({ ...mark, of: 'unordered', from: floor, limit });
  }

  /** Claims the oldest unfinished message of each ordering key. Without a backlog, it reads only the keys that are due. */
  async #claimOrdered(claim: Claim): Promise<ClaimedMessageRow[]> {
    const { now } = claim.mark;
    const { session, dialect, hints, clock } = this.#deps;
    // Without notifications, the commits of other processes can't lower the floor, so it must not rise.
    const dueKeys = hints.reach === 'everywhere' ? dialect.dueKeys : undefined;
    if (dueKeys === undefined || Math.abs(now - this.#backlogFoundAt) < backlogTtl) {
      return this.#claimFirstOfKeys(claim);
    }

    const keys = await this.#floor.scan(now, since => session.read(dueKeys(session.tables, since, now)));
    if (countOf(keys) >= Math.min(claim.limit, maxDueMessages)) {
      this.#backlogFoundAt = clock.now();
      return this.#claimFirstOfKeys(claim);
    }

    const firsts = keys.flatMap(({ id, isDue }) => (isDue ? [{ id: id! }] : []));
    return this.#claimById(without(firsts, claim.skipped), claim);
  }

  /**
   * Claims the oldest unfinished message of each ordering key, if it is due. A claim takes one message of a key, so a
   * scan for each claim would make every message of a busy key pay for all waiting keys. After a scan, claims therefore
   * stay with the keys that it found, until the pause ends or those keys have nothing to send. A backlog of messages
   * without a key then gets their turns, or each of its batches would pay for a scan.
   */
  async #claimFirstOfKeys(claim: Claim): Promise<ClaimedMessageRow[]> {
    const isPaused = Math.abs(claim.mark.now - this.#scanPause.since) < this.#scanPause.length;
    let rows = isPaused ? await this.#claimOfBusyKeys(claim) : [];
    if (rows.length === 0 && isPaused && this.#hasUnorderedBacklog) rows = await this.#claimUnordered(claim);
    if (rows.length === 0) rows = await this.#claimByScan(claim);
    this.#busyKeys = rows.flatMap(({ key }) => key ?? []);

    return rows;
  }

  async #claimOfBusyKeys(claim: Claim): Promise<ClaimedMessageRow[]> {
    const { session, dialect } = this.#deps;
    const keys = this.#busyKeys.slice(0, claim.limit);
    const next = keys.length === 0 ? [] : await session.read(dialect.nextOfKeys(session.tables, keys, claim.mark.now));
    const due = next.flatMap(({ id }) => (id === null ? [] : [{ id }]));

    return this.#claimById(without(due, claim.skipped), claim);
  }

  /** Scans until it claims a message or has seen every key. */
  async #claimByScan(claim: Claim): Promise<ClaimedMessageRow[]> {
    let hasBegunAnew = this.#lastKey === '';

    for (;;) {
      const rows = await this.#claimById(await this.#scanKeys(claim), claim);
      const isLast = this.#lastKey === '';
      if (rows.length > 0 || (isLast && hasBegunAnew)) {
        return rows;
      }
      hasBegunAnew ||= isLast;
      await nextTurn();
    }
  }

  /**
   * Reads the keys in sort order, from `#lastKey` to the last one or until it has a full batch, so that busy keys which
   * lie far apart share their claims. Returns the due messages, and starts the pause.
   */
  async #scanKeys({ mark, limit, skipped }: Claim): Promise<Identified[]> {
    const { session, dialect, clock } = this.#deps;
    const startedAt = clock.now();
    const due: Identified[] = [];
    let waiting = 0;

    for (;;) {
      // Pages grow with the waiting keys, so that a small batch doesn't take thousands of statements to pass them.
      const size = Math.min(limit - due.length + waiting, Math.max(limit, keyPageSize));
      const keys = await session.read(dialect.firstOfKeys(session.tables, this.#lastKey, size, mark.now));
      const found = keys.filter(({ id, isDue }) => Boolean(isDue) && !skipped.has(id));
      const taken = found.slice(0, limit - due.length);
      due.push(...taken);
      waiting += keys.length - found.length;
      this.#lastKey = taken.length < found.length ? taken.at(-1)!.key : (keys[size - 1]?.key ?? '');

      const now = clock.now();
      // The lease is already running, and must leave time to send.
      const isLate = due.length > 0 && now - mark.now > (mark.leaseUntil - mark.now) / 4;
      if (due.length === limit || this.#lastKey === '' || isLate) {
        this.#scanPause = { since: now, length: Math.min(pauseFactor * (now - startedAt), waiting * maxPausePerKey) };
        return due;
      }
      await nextTurn();
    }
  }

  async #claimById(messages: readonly Identified[], { mark, onRefused }: Claim): Promise<ClaimedMessageRow[]> {
    const write = (some: readonly Identified[]) => this.#claimRows({ ...mark, of: 'ids', ids: idsOf(some) });
    return messages.length === 0 ? [] : this.#refused.claim.write(messages, write, onRefused);
  }

  #claimRows(claim: MessageClaim): Promise<ClaimedMessageRow[]> {
    return this.#deps.dialect.claimMessages(this.#deps.session, claim);
  }
}

type Mark = Pick<MessageClaim, 'token' | 'now' | 'leaseUntil' | 'spread'>;

interface Claim {
  readonly mark: Mark;
  readonly limit: number;
  readonly skipped: ReadonlySet<string>;
  readonly onRefused: OnRowRefused | undefined;
}

interface Identified {
  readonly id: string;
}

/** Null if a constraint or trigger refused one of the rows. */
async function unlessRefused<R>(statement: Promise<R[]>): Promise<R[] | null> {
  try {
    return await statement;
  } catch (error) {
    if (isRowRejected(error)) {
      return null;
    }
    throw error;
  }
}

function without(rows: readonly Identified[], skipped: ReadonlySet<string>): Identified[] {
  return rows.filter(({ id }) => !skipped.has(id));
}

function idsOf(messages: readonly Identified[]): string[] {
  return messages.map(({ id }) => id);
}

/** The driver may return numbers as strings. */
function toStored(row: ClaimedMessageRow): StoredMessage {
  return {
    ...row,
    sendDeadline: row.sendDeadline === null ? null : Number(row.sendDeadline),
    sendCount: Number(row.sendCount),
    failureCount: Number(row.failureCount),
    createdAt: Number(row.createdAt),
    wasAbandoned: Boolean(row.wasAbandoned),
  };
}

function outcomeRow(outcome: MessageOutcome, now: Micros): MessageOutcomeRow {
  const { id, state } = outcome;

  switch (outcome.state) {
    case 'sent':
      return {
        id,
        new_state: state,
        ...(outcome.receipt !== null && { new_receipt: outcome.receipt }),
        new_finished_at: now,
        failures: 0,
        unsent: 0,
      };
    case 'pending':
      return {
        id,
        new_state: state,
        new_next_send_at: outcome.nextSendAt,
        ...(outcome.error !== null && { new_error: outcome.error }),
        failures: outcome.error === null ? 0 : 1,
        unsent: outcome.wasSent ? 0 : 1,
      };
    case 'review':
      return {
        id,
        new_state: state,
        new_stop_code: outcome.stopCode,
        ...(outcome.error !== null && { new_error: outcome.error }),
        failures: outcome.error === null ? 0 : 1,
        unsent: outcome.wasSent ? 0 : 1,
      };
  }
}

const skipFor: Micros = 60_000_000;
/**
 * With this many refused rows remembered, `write` throws instead of bisecting. That bounds the failed statements per
 * minute when every row is refused.
 */
const maxRows = 2000;

/** Remembers, for up to a minute, the messages whose change an application's constraint or trigger has rejected. */
class RefusedRows {
  readonly #ids = new Set<string>();
  #since: Micros = 0;

  get ids(): ReadonlySet<string> {
    if (this.#ids.size > 0 && uptime.now() - this.#since > skipFor) {
      this.#ids.clear();
    }
    return this.#ids;
  }

  /** Writes all rows that the database accepts. A rejected batch is bisected and retried. */
  async write<T extends { readonly id: string }, R>(
    items: readonly T[],
    write: (items: readonly T[]) => Promise<R[]>,
    onRefused: OnRowRefused | undefined,
  ): Promise<R[]> {
    try {
      return await write(items);
    } catch (error) {
      if (!isRowRejected(error) || items.length === 0 || this.ids.size >= maxRows) {
        throw error;
      }
      if (items.length === 1) {
        this.#since = this.#ids.size === 0 ? uptime.now() : this.#since;
        this.#ids.add(items[0]!.id);
        onRefused?.(items[0]!.id, error);
        return [];
      }
    }

    const middle = Math.ceil(items.length / 2);
    const first = await this.write(items.slice(0, middle), write, onRefused);
    return [...first, ...(await this.write(items.slice(middle), write, onRefused))];
  }
}
