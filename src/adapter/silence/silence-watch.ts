import { runDetached } from '../../core/loops/async-context.ts';
import { unlessAborted } from '../../core/loops/waiting.ts';
import { GivenUpConnections } from './given-up-connections.ts';
import { closureReasons, type ClosureReason, type SilenceReport, type WarningReason } from './silence-report.ts';
import {
  timeoutError,
  type ConnectionState,
  type Holder,
  type Question,
  type Sessions,
  type Verdict,
  type WatchedPool,
} from './watched-pool.ts';

// All times are in ticks of a second, which stand still while the event loop is blocked or the process is suspended.

/**
 * The silence before the first question about a connection, and between its questions. Two take a minute, because after
 * an outage of 26 s, TCP may retransmit only at 51 s.
 */
const patience = 30;
/** The same during a shutdown, and after a closure. */
const hurry = 2;
/**
 * Buffers and proxies accept a large statement at once, so its upload looks silent, and the server isn't working on it yet.
 * It gets the time that it takes at this rate, up to what buffers can hold.
 */
const slowUpload = { bytesPerSecond: 8000, longest: 600 } as const;
/** The shortest time between two logins without a hurry, and the longest with one. */
const loginPause = 10;
const logPause = 60;
const questionTimeouts = { running: 10, stopping: 5, closing: 3 } as const;
const noRouteCodes: readonly unknown[] = ['ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'];

/** `stopping`: a shutdown waits for an executor, relay, consumer or call. `closing`: `orm.close()` waits for the pool. */
type Phase = keyof typeof questionTimeouts;

/** Why a question has failed: nothing came back, the server sent an error, or anything else. */
type Failure = 'unreachable' | 'refused' | 'failed';

/** A period in which no byte has moved on a connection. */
interface Silence<Connection> {
  readonly connection: Connection;
  state: ConnectionState;
  readonly since: number;
  /** When the connection last received something. */
  readonly heardAt: number;
  /** When a byte last moved, or the server may have been working on the statement. */
  aliveAt: number;
  askedAt?: number;
  verdict?: Verdict;
  /** When the first of the consecutive `not_working` verdicts arrived. */
  doubtedAt?: number | undefined;
  warnedOf?: WarningReason;
}

interface OpenQuestion<Connection> {
  readonly about: ReadonlyArray<Silence<Connection>>;
  readonly expired: AbortController;
  readonly beganAt: number;
}

/**
 * Closes connections that wait for an answer which will never come, so that the usual error paths run. A slow statement
 * is silent too, so time alone closes nothing: the server must say twice, on a new connection, that it isn't working on
 * it. Without such a verdict the watch warns and waits, unless the server is unreachable during a shutdown.
 */
export class SilenceWatch<Connection extends object> {
  readonly #pool: WatchedPool<Connection>;
  readonly #report: SilenceReport;
  /** Undefined for a pool whose server can't be asked. */
  readonly #givenUp: GivenUpConnections<Connection> | undefined;
  readonly #silences = new WeakMap<Connection, Silence<Connection>>();
  /** No pool tells for whom it opens a connection, so a login is the library's if the library waits meanwhile. */
  readonly #ownLogins = new WeakSet<Connection>();
  readonly #loggedAt = new Map<string, number>();
  #isRunning = false;
  #now = 0;
  #phase: Phase = 'running';
  #checkouts = 0;
  /** When a checkout last ended, or the first of the pending ones began. */
  #servedAt = 0;
  #heardAt = 0;
  #question: OpenQuestion<Connection> | null = null;
  #askedAt = -Infinity;
  /** The questions in a row that have changed nothing. */
  #fruitless = 0;
  #hasFailed = false;
  /** The last question's failure, until any connection receives something. */
  #outage: Failure | null = null;
  /** The latest first doubt of a connection that has proved lost. */
  #lostAt = -Infinity;
  #closedAt = -Infinity;

  constructor(pool: WatchedPool<Connection>, report: SilenceReport) {
    this.#pool = pool;
    this.#report = report;
    this.#givenUp = pool.ask && new GivenUpConnections(pool, report);
  }

  /** Call it when the library or a handler asks for a connection. The watch runs until nothing is pending. */
  checkoutBegan(): void {
    if (this.#checkouts++ === 0) this.#servedAt = this.#now;
    if (!this.#isRunning) {
      this.#isRunning = true;
      void runDetached(() => this.#run());
    }
  }

  checkoutEnded(): void {
    this.#checkouts--;
    this.#servedAt = this.#now;
  }

  async #run(): Promise<void> {
    do {
      await this.#report.nextTick();
    } while (this.#tick());
    this.#isRunning = false;
  }

  /** @returns whether anything is left to watch */
  #tick(): boolean {
    this.#now++;
    this.#updatePhase();
    if (this.#phase === 'closing') this.#givenUp?.tick();
    const all = this.#lookAtAll();
    const waiting = all.filter(({ state }) => state.awaits !== null);

    this.#closeIfUnreachable(waiting);
    if (this.#question === null) this.#askIfDue(waiting);
    else this.#expire(this.#question);
    this.#report.setProblem(
      this,
      waiting.some(silence => this.#isProblem(silence)),
    );

    return (
      this.#question !== null ||
      this.#givenUp?.isWaiting === true ||
      (this.#checkouts > 0 && this.#phase !== 'closing') ||
      all.some(({ state }) => state.awaits !== null || state.holder !== 'application')
    );
  }

  #updatePhase(): void {
    const phase = this.#pool.isClosing() ? 'closing' : this.#report.isStopping ? 'stopping' : 'running';
    if (phase !== this.#phase) this.#fruitless = 0;
    this.#phase = phase;
  }

  #lookAtAll(): Array<Silence<Connection>> {
    return this.#pool.connections().flatMap(connection => this.#look(connection) ?? []);
  }

  /** Returns the same object for as long as the silence lasts, and null for a closed connection. */
  #look(connection: Connection): Silence<Connection> | null {
    const state = this.#pool.stateOf(connection);
    if (state === null) {
      return null;
    }

    const known = this.#silences.get(connection);
    const hasHeard = state.read !== (known?.state.read ?? 0);
    if (hasHeard) {
      this.#heardAt = this.#now;
      this.#outage = null;
    }
    if (state.awaits === 'login' && this.#checkouts > 0) {
      this.#ownLogins.add(connection);
    }
    if (known !== undefined && !hasHeard && state.sent === known.state.sent && state.awaits === known.state.awaits) {
      known.state = state;
      return known;
    }

    const heardAt = hasHeard ? this.#now : (known?.heardAt ?? this.#now);
    const silence = { connection, state, since: this.#now, aliveAt: this.#now, heardAt };
    this.#silences.set(connection, silence);
    return silence;
  }

  #lasts(silence: Silence<Connection>): boolean {
    return this.#look(silence.connection) === silence;
  }

  #holderOf({ connection, state, since }: Silence<Connection>): Holder {
    if (state.awaits === 'login' && this.#ownLogins.has(connection)) {
      return 'library';
    }

    // `orm.close()` ends the pool only when it has stopped waiting for handlers.
    const isLeftBehind = state.holder === 'handler' && this.#phase === 'closing' && this.#now - since >= patience;
    return isLeftBehind ? 'abandoned' : state.holder;
  }

  /**
   * A proxy that drains or is saturated fails the question while its open connections work. So an active refusal or a
   * slow answer counts only once `orm.close()` waits, and the server's own error never does.
   */
  #closeIfUnreachable(waiting: ReadonlyArray<Silence<Connection>>): void {
    const quiet = this.#now - this.#heardAt;
    const isGivenUp =
      this.#outage === 'unreachable'
        ? this.#phase !== 'running' && quiet >= this.#firstWait
        : this.#outage === 'failed' && this.#phase === 'closing' && quiet >= patience;

    if (isGivenUp) {
      const own = waiting.filter(silence => this.#holderOf(silence) !== 'application' && !silence.state.isOpaque);
      this.#dropIdle();
      this.#close(own, 'unreachable', 0);
      this.#report.gaveUp();
    }
  }

  get #firstWait(): number {
    return this.#phase === 'closing' ? hurry : patience;
  }

  #askIfDue(waiting: ReadonlyArray<Silence<Connection>>): void {
    // After a closure, other connections may be lost too, or wait for the locks of one that is.
    const isHurried = this.#phase !== 'running' || this.#now - this.#closedAt < patience;
    const usualPause = this.#hasFailed ? patience : loginPause;
    const pause = isHurried ? Math.min(hurry * 2 ** this.#fruitless, loginPause) : usualPause;
    const due = waiting.filter(
      silence => this.#now >= this.#dueAt(silence, isHurried) && !this.#mayBeUploading(silence),
    );

    if (due.length > 0 && this.#now - this.#askedAt >= pause) {
      this.#question = { about: due, expired: new AbortController(), beganAt: this.#now };
      void this.#ask(this.#question);
    }
  }

  #dueAt({ since, heardAt, aliveAt, askedAt, doubtedAt }: Silence<Connection>, isHurried: boolean): number {
    if (askedAt === undefined) {
      // A statement that is sent late on a connection that was lost long ago must not start the wait anew.
      const early = isHurried ? Math.max(heardAt + patience, since + loginPause) : Infinity;
      return Math.min(since + this.#firstWait, early);
    }
    if (isHurried) {
      return askedAt + hurry;
    }

    // Failed questions may have delayed the first no, and an executor's lease is running out.
    return doubtedAt === askedAt ? aliveAt + 2 * patience : askedAt + patience;
  }

  /** A shutdown doesn't wait for an upload. */
  #mayBeUploading({ state, since }: Silence<Connection>): boolean {
    const seconds = Math.floor((state.unansweredBytes?.() ?? 0) / slowUpload.bytesPerSecond);
    return (
      this.#phase === 'running' && seconds > 0 && this.#now < since + patience + Math.min(seconds, slowUpload.longest)
    );
  }

  #expire({ about, expired, beganAt }: OpenQuestion<Connection>): void {
    const seconds = this.#now - beganAt;
    if (seconds >= questionTimeouts[this.#phase] || !about.some(silence => this.#lasts(silence))) {
      expired.abort(timeoutError(`A new connection had no answer within ${seconds} s.`));
    }
  }

  /** Never rejects. */
  async #ask(open: OpenQuestion<Connection>): Promise<void> {
    const ended = new AbortController();
    const question = this.#pool.ask?.(
      ended.signal,
      open.about.map(({ connection }) => connection),
    );
    const { sessions, error } = await inTime(open, question?.sessions).then(
      sessions => ({ sessions, error: undefined }),
      (error: unknown) => ({ sessions: undefined, error }),
    );
    const silent = open.about.filter(silence => this.#lasts(silence));
    this.#hasFailed = error !== undefined && silent.length > 0;
    if (this.#hasFailed) this.#outage = failureOf(question!, error);
    if (sessions !== undefined) this.#outage = null;
    this.#fruitless++;

    const confirmed = silent.filter(silence => this.#judge(silence, sessions, open.beganAt));
    this.#warn(
      'no_verdict',
      silent.filter(silence => silence.verdict === 'unknown' && this.#holderOf(silence) !== 'application'),
      error,
    );
    this.#warn(
      'application',
      silent.filter(
        silence =>
          this.#holderOf(silence) === 'application' && (confirmed.includes(silence) || this.#isProblem(silence)),
      ),
      error,
    );
    await this.#closeLost(confirmed, sessions, open);

    ended.abort();
    // The time for which a question has waited in vain counts towards the next one.
    this.#askedAt = this.#hasFailed ? open.beganAt : this.#now;
    open.about.forEach(silence => (silence.askedAt = this.#askedAt));
    this.#question = null;
  }

  /** @returns whether this is the second doubt in a row, or a later one */
  #judge(silence: Silence<Connection>, sessions: Sessions<Connection> | undefined, askedAt: number): boolean {
    const { connection, state, since, doubtedAt } = silence;
    const seconds = (doubtedAt === undefined ? Math.min(askedAt - since, this.#firstWait) : askedAt - doubtedAt) - 1;
    // The question's own login has overtaken a pending one.
    const given = sessions && (state.awaits === 'login' ? 'not_working' : sessions.verdictOn(connection, seconds));
    silence.verdict = given === undefined || (given === 'not_working' && state.isOpaque) ? 'unknown' : given;

    const isDoubted =
      silence.verdict === 'not_working' || (silence.verdict === 'unknown' && this.#needsNoVerdict(silence));
    silence.doubtedAt = isDoubted ? (doubtedAt ?? this.#now) : undefined;

    if (!isDoubted && sessions !== undefined) silence.aliveAt = this.#now;
    if (isDoubted && doubtedAt === undefined) this.#fruitless = 0;
    if (isDoubted && this.#isEvidence(silence)) this.#dropIdle();
    return isDoubted && doubtedAt !== undefined;
  }

  /** Nobody waits for an abandoned handler's statement, or for a read that keeps a replica's pool from closing. */
  #needsNoVerdict(silence: Silence<Connection>): boolean {
    const { holder, isOpaque } = silence.state;
    return !isOpaque && (this.#pool.ask === undefined ? this.#holderOf(silence) : holder) === 'abandoned';
  }

  /** A proxy can send a handler's long read to a replica and the question to the primary, so that read proves nothing. */
  #isEvidence({ state: { holder } }: Silence<Connection>): boolean {
    return holder === 'library' || holder === 'transaction';
  }

  async #closeLost(
    confirmed: ReadonlyArray<Silence<Connection>>,
    sessions: Sessions<Connection> | undefined,
    open: OpenQuestion<Connection>,
  ): Promise<void> {
    const proofs = confirmed.filter(silence => this.#isEvidence(silence));
    this.#lostAt = Math.max(this.#lostAt, ...proofs.map(({ doubtedAt }) => doubtedAt!));
    const unproved = confirmed.filter(each => this.#holderOf(each) === 'handler' && each.heardAt > this.#lostAt);
    const lost = confirmed.filter(silence => this.#holderOf(silence) !== 'application' && !unproved.includes(silence));
    this.#warn('handler', unproved);

    // The sessions end first, so that no retry waits for their locks.
    const closable: Array<Silence<Connection>> = [];
    let endedSessions = 0;
    for (const silence of lost) {
      try {
        const hasSession = silence.state.awaits === 'answer' && silence.verdict === 'not_working';
        if (hasSession && this.#lasts(silence)) {
          open.expired.signal.throwIfAborted();
          if (await inTime(open, sessions!.end(silence.connection))) endedSessions++;
        }
        closable.push(silence);
      } catch (error) {
        if (this.#phase !== 'running') closable.push(silence);
        else if (this.#lasts(silence)) this.#warn('session_kept', [silence], error);
      }
    }

    const closed = closable.filter(silence => this.#lasts(silence) && this.#holderOf(silence) !== 'application');
    const isProved = endedSessions > 0 || closed.some(({ verdict }) => verdict === 'not_working');
    const reason = isProved ? 'not_working' : 'abandoned';
    this.#close(closed, reason, endedSessions);
  }

  #close(silences: ReadonlyArray<Silence<Connection>>, reason: ClosureReason, endedSessions: number): void {
    // On a path that has just healed, the end of a session closes its connection first.
    const count = Math.max(silences.length, endedSessions);
    if (count === 0) {
      return;
    }

    if (this.#mayLog(reason)) this.#report.closed(reason, count, endedSessions);
    if (reason === 'not_working') {
      this.#closedAt = this.#now;
      this.#fruitless = 0;
    }
    for (const { connection } of silences) {
      const message = `The connection had fallen silent, and was closed: ${closureReasons[reason]}.`;
      this.#pool.close(connection, timeoutError(message));
    }
  }

  /** Idle connections that have been as quiet would each hang next. The pool opens new ones. */
  #dropIdle(): void {
    for (const { connection, heardAt } of this.#lookAtAll()) {
      if (this.#now - heardAt >= patience - hurry) this.#pool.dropIfIdle(connection);
    }
  }

  /** A handler's statement without a verdict is no problem, because behind a proxy every long report is one. */
  #isProblem(silence: Silence<Connection>): boolean {
    const { verdict = 'working' } = silence;

    switch (this.#holderOf(silence)) {
      case 'library':
        return verdict !== 'working';
      case 'transaction':
      case 'handler':
        return verdict === 'not_working';
      case 'application':
        return verdict !== 'working' && this.#checkouts > 0 && this.#now - this.#servedAt >= patience;
      case 'abandoned':
        return false;
    }
  }

  #warn(reason: WarningReason, silences: ReadonlyArray<Silence<Connection>>, error?: unknown): void {
    const long = silences.filter(({ since }) => this.#now - since >= patience);

    if (long.some(({ warnedOf }) => warnedOf !== reason) && this.#mayLog(reason)) {
      long.forEach(silence => (silence.warnedOf = reason));
      this.#report.stillWaiting(reason, long.length, error);
    }
  }

  #mayLog(reason: WarningReason | ClosureReason): boolean {
    const isDue = this.#now - (this.#loggedAt.get(reason) ?? -Infinity) >= logPause;
    if (isDue) this.#loggedAt.set(reason, this.#now);

    return isDue;
  }
}

/** @throws the question's timeout */
async function inTime<T>({ expired }: OpenQuestion<unknown>, answer: Promise<T> | undefined): Promise<T | undefined> {
  const result = answer && (await unlessAborted(answer, expired.signal));
  expired.signal.throwIfAborted();

  return result;
}

function failureOf(question: Question<unknown>, error: unknown): Failure {
  if (question.isRefusal(error)) {
    return 'refused';
  }

  const { code } = Object(error) as { readonly code?: unknown };
  return question.isUnanswered() && noRouteCodes.includes(code) ? 'unreachable' : 'failed';
}
