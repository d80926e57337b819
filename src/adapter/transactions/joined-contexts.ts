// `@CreateRequestContext()` gives its method a new EntityManager outside the caller's transaction, so a retry would repeat
// the method's writes. In a transaction of a job, step or unit of work, that EntityManager joins the transaction instead.
//
// Nobody may be awaiting the method, as with an event listener. Its flush in progress delays the commit, and what it
// begins during the commit waits for the result. After a commit it is on its own, and after a rollback it can't write.
import {
  helper,
  TransactionContext,
  TransactionEventBroadcaster,
  type EntityManager,
  type UnitOfWork,
} from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { forgottenChange, watchChanges, watchSavepoints } from '../handlers/change-watch.ts';
import { UpdateLog } from '../handlers/lost-updates.ts';
import { hasUnflushed } from '../handlers/pending-changes.ts';
import { interceptFlushes, type SendStatement } from '../patches/intercept-orm.ts';
import { joinedContexts } from './state/open-transaction.ts';
import { assertNoSavepointConflict, trackedCalls } from './state/pending-calls.ts';
import { isInFlushOf } from './state/running-flushes.ts';
import { allEnded, inTurn, isInSavepointOf, unreleased } from './state/savepoint-turns.ts';
import {
  recordOf,
  type Boundary,
  type DriverTransaction,
  type JoinedContext,
  type JoinedContexts,
  type TransactionRecord,
  type Turn,
} from './state/transaction-record.ts';
import { sendingAs, type Statement } from './statement-hooks.ts';

/** Set for the subscribers of a rollback, which may record it. */
export const rollingBack = new AsyncVariable<Boundary>();

/** Call for each new `TransactionContext`. Returns the function to run in it. */
export function joinIfLeaving<T>(fork: EntityManager, next: () => T): () => T {
  const current = TransactionContext.getEntityManager(fork.name);
  // The decorator's fork resolves to the current context. The forks of `transactional()` resolve to themselves.
  if (current?.getDriver() !== fork.getDriver() || fork.getContext(false) === fork || joinedContexts.has(fork)) {
    return next;
  }

  const transaction = current.getTransactionContext<DriverTransaction>();
  const record = joinedContexts.get(current)?.record ?? (transaction && recordOf(transaction));
  const boundary = record?.boundary;
  if (boundary === undefined || boundary.ending === 'committed' || rollingBack.get() === boundary) {
    return next;
  }

  return () => {
    if (fork.isInTransaction()) return next();

    const member = ((boundary.contexts ??= new Members(boundary)) as Members).add(fork, record!);
    const result = sendingAs(fork, { boundary, hook: member.send.bind(member) }, next);

    return result instanceof Promise ? (result.then((value: unknown) => (member.returned(), value)) as T) : result;
  };
}

function isUndone(savepoint: TransactionRecord | undefined): boolean {
  return (
    savepoint !== undefined &&
    (savepoint.isRolledBack || savepoint.turn?.phase === 'failed' || isUndone(savepoint.parent))
  );
}

function hasRolledBack({ ending, isCommitting, record }: Boundary): boolean {
  return ending === 'rolledBack' || (ending === undefined && !isCommitting && !record.isSavepoint && !record.isOpen);
}

/** The contexts that have joined one transaction. */
class Members implements JoinedContexts {
  readonly boundary: Boundary;
  /** The commit first waits for the calls in progress, and then takes the transaction from the EntityManagers. */
  phase: 'open' | 'draining' | 'detached';
  holdsLocks = false;
  readonly calls = new Set<Promise<unknown>>();
  readonly #members = new Set<Member>();
  readonly #updates = new UpdateLog<{ readonly entity: object; readonly record: TransactionRecord }>();
  readonly #ended = Promise.withResolvers<void>();

  constructor(boundary: Boundary) {
    this.boundary = boundary;
    this.phase = boundary.isCommitting ? 'detached' : 'open';
  }

  /** Undefined once the transaction has ended. */
  get ended(): Promise<void> | undefined {
    return this.boundary.ending === undefined ? this.#ended.promise : undefined;
  }

  add(fork: EntityManager, record: TransactionRecord): Member {
    const member = new Member(this, fork, record);
    if (this.boundary.ending === undefined) this.#members.add(member);

    return member;
  }

  update(): void {
    this.#members.forEach(member => member.update());
  }

  checkFlush(unitOfWork: UnitOfWork, record: TransactionRecord): void {
    const lost = this.#updates.record(
      unitOfWork,
      entity => ({ entity, record }),
      (other, entity) => other.entity !== entity && !isUndone(other.record),
    );
    if (lost === undefined) return;

    throw this.boundary.refuse(
      permanentRefusal(
        `A flush would overwrite \`${lost.property}\` of an entity ${helper(lost.entity).__meta.className}, which another ` +
          'instance of its row has changed. A method with `@CreateRequestContext()` loads its own instances, so flush ' +
          'before you call it and refresh afterwards, or use `@EnsureRequestContext()`.',
      ),
    );
  }

  async leave(): Promise<void> {
    this.phase = 'draining';
    await allEnded(() => [...this.calls]);
    this.phase = 'detached';
    this.update();
    const { transaction } = this.boundary.record;
    await trackedCalls(transaction);
    await assertNoSavepointConflict(transaction);
    // Statements that are on their way reach the connection before the COMMIT.
    await nextTurn();
    this.boundary.check();
  }

  end(): void {
    this.update();
    this.#members.clear();
    this.#ended.resolve();
  }
}

class Member implements JoinedContext {
  readonly #all: Members;
  readonly #em: EntityManager;
  readonly #joined: TransactionRecord;
  readonly #endedFlushes = new WeakSet<object>();
  /** The savepoint of the running flush. */
  #flush: DriverTransaction | undefined;
  #running = 0;

  constructor(all: Members, em: EntityManager, joined: TransactionRecord) {
    this.#all = all;
    this.#em = em;
    this.#joined = joined;
    joinedContexts.set(em, this);
    this.update();
    watchChanges(em);
    watchSavepoints(em);
    interceptFlushes(em, flush => (isInFlushOf(em) ? flush() : this.run(() => this.#flushInSavepoint(flush), flush)));
  }

  get record(): TransactionRecord {
    return unreleased(this.#joined);
  }

  get isAlone(): boolean {
    return this.#all.boundary.ending === 'committed' && !this.record.isRolledBack;
  }

  async run<T>(inside: () => Promise<T>, alone: () => Promise<T>): Promise<T> {
    if (this.#all.phase !== 'open' && !this.#isInCall) await this.#all.ended;
    if (this.isAlone) return await alone();
    if (this.#isRolledBack) throw rolledBackError();

    const call = inside();
    this.#all.calls.add(call);
    this.#running++;
    try {
      return await call;
    } finally {
      this.#running--;
      this.#all.calls.delete(call);
      // A flush restores the transaction with which it began.
      this.update();
    }
  }

  /** A transaction flushes for its callback, so the method's author may expect that too. */
  returned(): void {
    const { boundary, phase } = this.#all;
    if (phase !== 'open' || boundary.ending !== undefined || this.#running > 0) return;

    const entity = forgottenChange(this.#em);
    if (entity !== undefined && !this.#isRolledBack) {
      boundary.refuse(
        permanentRefusal(
          `A method with \`@CreateRequestContext()\` returned with unflushed changes to ${helper(entity).__meta.className}, ` +
            'which nothing would write. End it with `em.flush()`, or with `em.clear()` to drop them, or use `@EnsureRequestContext()`.',
        ),
      );
    }
  }

  checkIsolation(level: string | undefined): void {
    if (level !== undefined && !/^read (un)?committed$/.test(level)) {
      this.#refuse(
        `A transaction with the isolation level "${level}" was begun`,
        'Lock the rows instead, or add `REQUIRES_NEW`',
      );
    }
  }

  beforeBegin(): Promise<void> {
    const advice = 'Use `em.transactional()`, or `em.fork()` for writes that must survive a rollback';
    return this.run(
      async () => this.#refuse('`em.begin()` was called', advice),
      async () => {},
    );
  }

  async send({ isRead, isChange, transaction }: Statement, send: SendStatement): Promise<unknown> {
    const { boundary, ended } = this.#all;
    // Without a transaction, the statement is another fork's, unless this one has lost its own for the commit.
    const isOwn = transaction === undefined ? this.#isDetached && ended !== undefined : this.#hasHad(transaction);
    if (!isOwn) return send(transaction);

    if (transaction === undefined || boundary.isCommitting) await ended;
    if (isRead) return this.#read(send);
    if (this.#isRolledBack) throw rolledBackError();

    // The library's own statements are part of a call, which a savepoint waits for.
    const needsSavepoint = this.#flush === undefined && isChange;
    return needsSavepoint
      ? this.run(
          () => this.#inSavepoint(send),
          () => send(this.#transaction),
        )
      : send(this.#target);
  }

  update(): void {
    const em = this.#em;
    TransactionContext.create(em, () => em.setTransactionContext(this.#transaction));
  }

  /** A listener that only reads goes on after a rollback. */
  async #read(send: SendStatement): Promise<unknown> {
    const outside = () => {
      let record: TransactionRecord | undefined = this.record;
      while (record !== undefined && !record.isOpen) record = record.parent;
      return send(record?.transaction);
    };

    return this.#isRolledBack
      ? outside()
      : send(this.#target).catch((error: unknown) => (this.#isRolledBack ? outside() : Promise.reject(error as Error)));
  }

  #refuse(what: string, advice: string): never {
    const error = permanentRefusal(
      `${what} in a method with \`@CreateRequestContext()\`, which shares the transaction of the job, step or unit of ` +
        `work that called it. ${advice}.`,
    );
    throw this.#all.boundary.refuse(error);
  }

  /** Where a statement of an operation in progress goes. */
  get #target(): DriverTransaction | undefined {
    return this.#transaction ?? (this.isAlone ? undefined : this.record.transaction);
  }

  /** After its commit, the testing kit's savepoint leaves the test's transaction. */
  get #transaction(): DriverTransaction | undefined {
    if (this.#flush !== undefined) return this.#flush;
    if (this.isAlone) return this.#all.boundary.record.parent?.transaction;

    return this.#isDetached && !this.#isRolledBack ? undefined : this.record.transaction;
  }

  get #isDetached(): boolean {
    return this.#all.phase === 'detached';
  }

  get #isRolledBack(): boolean {
    return hasRolledBack(this.#all.boundary) || isUndone(this.record);
  }

  /** Whether the calling code is part of a call that the commit is waiting for. */
  get #isInCall(): boolean {
    return this.#all.phase === 'draining' && isInSavepointOf(this.#all.boundary.record);
  }

  /** An operation of several statements keeps the transaction with which it began. */
  #hasHad(transaction: object): boolean {
    for (let record: TransactionRecord | undefined = this.#joined; record !== undefined; record = record.parent) {
      if (record.transaction === transaction) return record === this.record || record.turn?.phase === 'released';
    }

    return this.#endedFlushes.has(transaction);
  }

  /** A flush that fails must leave nothing, as it would with a transaction of its own. */
  #flushInSavepoint(flush: () => Promise<void>): Promise<void> {
    const inside = async (savepoint: object) => {
      this.#flush = savepoint;
      this.update();
      try {
        await flush();
      } finally {
        this.#endedFlushes.add(savepoint);
        this.#flush = undefined;
        this.update();
      }
    };

    return hasUnflushed(this.#em) ? this.#inSavepoint(inside, new TransactionEventBroadcaster(this.#em)) : flush();
  }

  /** Spares the transaction if `write` fails. A single statement has no transaction in MikroORM, and so emits no events. */
  #inSavepoint<T>(
    write: (savepoint: object) => Promise<T>,
    eventBroadcaster?: TransactionEventBroadcaster,
  ): Promise<T> {
    const open = (parent: TransactionRecord, turn: Turn) => {
      const inside = (savepoint: object) => {
        turn.record = Object.assign(recordOf(savepoint), { turn, parent });
        return write(savepoint);
      };
      return ormConnectionOf(this.#em).transactional(inside, { ctx: parent.transaction, eventBroadcaster });
    };

    return inTurn(this.record, open, { isOfListener: true });
  }
}

function rolledBackError(): TransactionEndedError {
  return new TransactionEndedError(
    'It was rolled back, and a method with `@CreateRequestContext()` shares the transaction that calls it. ' +
      'For writes that must survive a rollback, use `em.fork()`. If a timer calls it, create that outside the transaction.',
  );
}
