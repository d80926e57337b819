// `@CreateRequestContext()` gives its method a new EntityManager outside the caller's transaction, so a retry would repeat
// the method's writes. In a transaction of a job, step or unit of work, that EntityManager joins the transaction instead.
//
// Nobody may be awaiting the method, as with an event listener. Its flush in progress delays the commit, and what it
// begins during the commit waits for the result. After a commit it is on its own, and after a rollback it can't write.
import { helper, TransactionContext, TransactionEventBroadcaster, type EntityManager } from '@mikro-orm/core';
import { TransactionEndedError } from '../../core/basics/errors.ts';
import { PermanentError } from '../../core/basics/handler-errors.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { changedIn, hasUnflushed, removedIn } from '../handlers/pending-changes.ts';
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
} from './state/transaction-record.ts';
import { withStatementHook } from './statement-hooks.ts';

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
  if (boundary === undefined || boundary.ending === 'committed') {
    return next;
  }

  return () => {
    if (fork.isInTransaction()) return next();

    const member = ((boundary.contexts ??= new Members(boundary)) as Members).add(fork, record!);
    const result = withStatementHook(fork, (within, send) => member.send(within, send), next);

    return result instanceof Promise ? (result.then((value: unknown) => (member.returned(), value)) as T) : result;
  };
}

/** The contexts that have joined one transaction. */
class Members implements JoinedContexts {
  readonly boundary: Boundary;
  /** The commit first waits for the calls in progress, and then takes the transaction from the EntityManagers. */
  phase: 'open' | 'draining' | 'detached';
  readonly calls = new Set<Promise<unknown>>();
  readonly #members = new Set<Member>();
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
  /** A call has failed, so the changes that remain are no oversight. */
  #hasFailed = false;

  constructor(all: Members, em: EntityManager, joined: TransactionRecord) {
    this.#all = all;
    this.#em = em;
    this.#joined = joined;
    joinedContexts.set(em, this);
    this.update();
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
    } catch (error) {
      this.#hasFailed = true;
      throw error;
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
    if (phase !== 'open' || boundary.ending !== undefined || this.#hasFailed || this.#running > 0) return;

    const [entity] = [...changedIn(this.#em), ...removedIn(this.#em)];
    if (entity !== undefined && !this.#isRolledBack) {
      boundary.fail(
        new PermanentError(
          `A method with \`@CreateRequestContext()\` returned with unflushed changes to ${helper(entity).__meta.className}, ` +
            'which nothing would write. End it with `em.flush()`, or with `em.clear()` to drop them, or use `@EnsureRequestContext()`.',
        ),
      );
    }
  }

  beforeBegin(): Promise<void> {
    const refuse = () => {
      const error = new PermanentError(
        '`em.begin()` was called in a method with `@CreateRequestContext()`, which shares the transaction of the job, step ' +
          'or unit of work that called it. Use `em.transactional()`, or `em.fork()` for writes that must survive a rollback.',
      );
      this.#all.boundary.fail(error);
      return Promise.reject(error);
    };

    return this.run(refuse, async () => {});
  }

  async send(transaction: object | undefined, send: SendStatement): Promise<unknown> {
    const { boundary, ended } = this.#all;
    // Without a transaction, the statement is another fork's, unless this one has lost its own for the commit.
    const isOwn = transaction === undefined ? this.#isDetached && ended !== undefined : this.#hasHad(transaction);
    if (!isOwn) return send(transaction);

    if (transaction === undefined || boundary.isCommitting) await ended;
    if (this.#isRolledBack) throw rolledBackError();

    return send(this.#transaction ?? (this.isAlone ? undefined : this.record.transaction));
  }

  update(): void {
    const em = this.#em;
    TransactionContext.create(em, () => em.setTransactionContext(this.#transaction));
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
    const { record } = this;
    return this.#all.boundary.ending === 'rolledBack' || record.isRolledBack || record.turn?.phase === 'failed';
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

  /** A flush that fails must leave nothing, and spare the transaction, as it would with a transaction of its own. */
  #flushInSavepoint(flush: () => Promise<void>): Promise<void> {
    if (!hasUnflushed(this.#em)) {
      return flush();
    }

    return inTurn(this.record, ({ transaction }, turn) => {
      const inSavepoint = async (savepoint: object) => {
        turn.record = Object.assign(recordOf(savepoint), { turn });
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
      const options = { ctx: transaction, eventBroadcaster: new TransactionEventBroadcaster(this.#em) };

      return ormConnectionOf(this.#em).transactional(inSavepoint, options);
    });
  }
}

function rolledBackError(): TransactionEndedError {
  return new TransactionEndedError(
    'It was rolled back, and a method with `@CreateRequestContext()` shares the transaction that calls it. ' +
      'For writes that must survive a rollback, use `em.fork()`.',
  );
}
