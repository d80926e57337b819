import type { EntityManager } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import { earliestInstant, latestInstant, msBetween, soonest, uptime, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { byteLength, isStorable, sha256 } from '../../core/basics/text.ts';
import type { Hint, HintListener, NotifiedLane } from '../../core/contracts/claims.ts';
import type { DatabaseWatch } from '../../core/events/problems.ts';
import { runDetached } from '../../core/loops/async-context.ts';
import { mergedLanes } from '../../core/rules/claim-rules.ts';
import { dueHint, NotificationChannel } from '../../core/rules/notification-channel.ts';
import { isConnected } from '../connection/run.ts';
import type { OwnSession } from '../connection/sessions.ts';
import type { PgClient, PgPool } from '../drivers/pg.ts';
import { asLibrary } from '../patches/connection-holders.ts';
import type { FollowUp } from '../patches/follow-up.ts';
import { nativeClientOf } from '../patches/native-client.ts';
import { runnerOf, sql, type Run, type Statement } from '../sql/statement.ts';
import { connectListener, Listener } from './listener.ts';

/** State shared by all `Jobs` instances on one ORM, so that a commit through one wakes the executors of the others. */
interface LocalHints {
  readonly listeners: Set<HintListener>;
  /** The sender id in NOTIFY payloads. A NOTIFY with this id is ignored: `listeners` have already had it directly. */
  readonly sender: string;
}

const localHints = new WeakMap<object, LocalHints>();

/**
 * Creates the channel for an ORM's hints: best-effort notifications that wake executors and outbox relays. They reach
 * all `Jobs` instances on the ORM and, with LISTEN/NOTIFY, other processes.
 *
 * @param notifications false if LISTEN/NOTIFY is unsupported or disabled
 * @returns the channel, and its sender to other processes if there is one
 */
export function createHintChannel(
  em: EntityManager,
  session: OwnSession,
  notifications: { readonly connectionString: string | null } | false,
  logger: Logger,
): { readonly hints: NotificationChannel; readonly remote: Notifications | null } {
  const { listeners, sender } = localHintsOf(em);
  const hints = new NotificationChannel(logger, listeners);
  if (notifications === false) {
    return { hints, remote: null };
  }

  const remote = new Notifications({
    format: statement => formatted(em, statement),
    run: () => (isConnected(em) ? onPool(em, session.read) : null),
    connect: stopped => connectListener(em, notifications.connectionString, stopped),
    sender,
    onHint: hint => hints.deliver(hint),
    // The table lookup serves all requests, so it must not inherit the committing code's context.
    table: async run => (await runDetached(() => session.locatedTables(run))).job.sql,
    databaseWatch: session.silence,
    logger,
  });
  hints.connect(remote);

  return { hints, remote };
}

function localHintsOf(em: EntityManager): LocalHints {
  const driver = em.getDriver();
  const hints = localHints.get(driver) ?? { listeners: new Set(), sender: randomUUID() };
  localHints.set(driver, hints);

  return hints;
}

/**
 * Sends fire-and-forget statements directly on the application's `pg` pool. Nothing awaits them, so they can race with
 * `orm.close()`, and one that fails because the pool is closing is dropped silently.
 *
 * @param otherwise the fallback if the driver exposes no pool (MikroORM 6, an application-supplied Kysely)
 */
function onPool(em: EntityManager, otherwise: Run): Run {
  return runnerOf(async statement => {
    const pool = (await nativeClientOf(em)) as PgPool | undefined;

    if (pool === undefined) {
      return otherwise(statement);
    }

    try {
      return (await asLibrary(() => pool.query(formatted(em, statement)))).rows;
    } catch (error) {
      if (pool.ending) {
        return [];
      }
      throw error;
    }
  });
}

function formatted(em: EntityManager, { sql, params }: Statement): string {
  const platform = em.getPlatform() as unknown as { formatQuery(sql: string, params: readonly unknown[]): string };
  return platform.formatQuery(sql, params);
}

interface NotificationsDeps {
  /** Inlines a statement's values. */
  readonly format: (statement: Statement) => string;
  /** Returns a function that sends statements on the library's own connections, or null if the ORM is closed. */
  readonly run: () => Run | null;
  readonly connect: (stopped: AbortSignal) => Promise<PgClient | null>;
  /** The payload's `from`. Shared by the `Jobs` instances on one ORM, which notify each other without the database. */
  readonly sender: string;
  /** Receives the hints (wake-up notifications) from other processes. */
  readonly onHint: (hint: Hint) => void;
  /** Returns the schema-qualified job table name, which determines the channel name. May query the database. */
  readonly table: (run: Run) => Promise<string>;
  readonly databaseWatch?: DatabaseWatch | undefined;
  readonly logger: Logger;
}

/**
 * How long further hints are collected after a notification. The first pause is short, so that occasional commits are
 * rarely delayed. While hints keep arriving, the longer one limits the number of statements.
 */
const firstPauseMs = 4;
const busyPauseMs = 10;
/**
 * The shortest time between two `room` hints. The executor whose job has ended usually takes the free slot itself, and
 * each hint makes all others poll.
 */
const roomPauseMs = 50;
/** The shortest time between two warnings. A connection that comes and goes would otherwise flood the log. */
const warningPauseMs = 60_000;

/**
 * Notifies executors in other processes of commits, using LISTEN/NOTIFY. Notifications are only hints: polling covers
 * any that are lost. They are sent after the commit, never in the application's transaction, where NOTIFY takes a
 * server-wide lock until the commit is on disk.
 */
export class Notifications {
  readonly #deps: NotificationsDeps;
  readonly #listener: Listener;
  #pending: Hint[] = [];
  /** The last channel name, because hashing it for each notification is a measurable part of an enqueue. */
  #named: { readonly table: string; readonly channel: string } | null = null;
  /** The lanes whose notification has followed their commit, and that `send` therefore skips once. */
  readonly #announced = new WeakSet<object>();
  #isCoalescing = false;
  #room: 'idle' | 'pausing' | 'pending' = 'idle';
  #isSendingBroken = false;
  #warnedAt = -Infinity;

  constructor(deps: NotificationsDeps) {
    this.#deps = deps;
    this.#listener = new Listener({
      channel: () => this.#channel(this.#run()),
      connect: deps.connect,
      sendHeartbeat: channel => this.#sendHeartbeat(channel),
      onNotification: payload => hintsOf(payload, deps.sender).forEach(hint => deps.onHint(hint)),
      onListening: () => deps.onHint({ kind: 'missed' }),
      databaseWatch: deps.databaseWatch,
      logger: deps.logger,
    });
  }

  send(hint: Hint): void {
    if (hint.kind === 'missed' || (hint.kind === 'room' && this.#postponesRoom())) {
      return;
    }

    if (hint.kind !== 'due' || hint.lanes === undefined || !this.#announced.delete(hint.lanes)) {
      this.#enqueue(hint);
    }
  }

  /** Whether a notification could go out now: no hints are being collected, and an earlier one has named the channel. */
  get isReady(): boolean {
    return !this.#isCoalescing && this.#named !== null;
  }

  /** The notification for the round trip that commits jobs in these lanes. Pass the same array to `send` afterwards. */
  followUpFor(lanes: readonly NotifiedLane[]): FollowUp | null {
    if (!this.isReady) {
      return null;
    }

    const { channel } = this.#named!;
    const hint = dueHint(lanes);
    const select = notify(channel, payloadOf(this.#deps.sender, [hint]));
    this.#collectFor(firstPauseMs);

    return {
      // The connection's next user waits for this statement, and another session may hold the lock of NOTIFY for long.
      sql: this.#deps.format(sql`${select}, set_config('lock_timeout', '10ms', true), pg_backend_pid() as pid`),
      onCommit: () => void this.#announced.add(lanes),
      onEnd: error => (error ? this.#enqueue(hint) : void this.#repeatIfRenamed(channel, hint)),
    };
  }

  /** Starts listening in the background. */
  listen(): void {
    this.#listener.start();
  }

  /** Resolves when the connection is closed. */
  async stop(): Promise<void> {
    await this.#listener.stop();
  }

  #postponesRoom(): boolean {
    if (this.#room !== 'idle') {
      this.#room = 'pending';
      return true;
    }

    this.#room = 'pausing';
    setTimeout(() => {
      const isPending = this.#room === 'pending';
      this.#room = 'idle';
      if (isPending) this.send({ kind: 'room' });
    }, roomPauseMs).unref();
    return false;
  }

  /** A reopened ORM may have another `search_path`, and so another channel. */
  async #repeatIfRenamed(channel: string, hint: Hint): Promise<void> {
    const run = this.#deps.run();
    if (run !== null && (await this.#channel(run).catch(() => null)) !== channel) {
      this.#enqueue(hint);
    }
  }

  #enqueue(hint: Hint): void {
    this.#pending.push(hint);
    if (!this.#isCoalescing) {
      this.#flush(firstPauseMs);
    }
  }

  #flush(pauseMs: number): void {
    const pending = this.#pending;
    const run = this.#deps.run();
    this.#pending = [];
    if (pending.length === 0 || run === null) {
      return;
    }

    this.#collectFor(pauseMs);
    void this.#notify(run, payloadOf(this.#deps.sender, pending));
  }

  #collectFor(pauseMs: number): void {
    this.#isCoalescing = true;
    setTimeout(() => {
      this.#isCoalescing = false;
      this.#flush(busyPauseMs);
    }, pauseMs).unref();
  }

  async #notify(run: Run, payload: string): Promise<void> {
    try {
      await run(notify(await this.#channel(run), payload));
      this.#isSendingBroken = false;
    } catch (error) {
      const mayWarn = !this.#isSendingBroken && msBetween(this.#warnedAt, uptime.now()) >= warningPauseMs;
      if (mayWarn && this.#deps.run() !== null) {
        this.#isSendingBroken = true;
        this.#warnedAt = uptime.now();
        this.#deps.logger.warn(
          { event: 'notify_failed', error },
          'could not notify other processes of a commit; they will find the jobs by polling',
        );
      }
    }
  }

  async #sendHeartbeat(channel: string): Promise<void> {
    await this.#run()(notify(channel, ''));
    // Throws if the ORM was closed meanwhile, because the statement may then have been dropped silently.
    this.#run();
  }

  /** @throws Error when the ORM is closed */
  #run(): Run {
    const run = this.#deps.run();
    if (run === null) {
      throw new Error('The ORM is closed.');
    }

    return run;
  }

  async #channel(run: Run): Promise<string> {
    const table = await this.#deps.table(run);
    if (this.#named?.table !== table) {
      this.#named = { table, channel: `durable_job_${sha256(table).slice(0, 16)}` };
    }

    return this.#named.channel;
  }
}

/**
 * Turns `synchronous_commit` off: a hint needn't survive a crash, and its WAL flush would delay those of the commits
 * that it announces.
 */
function notify(channel: string, payload: string): Statement {
  return sql`select pg_notify(${channel}, ${payload}), set_config('synchronous_commit', 'off', true)`;
}

/**
 * The NOTIFY payload. `from` lets the sender ignore its own notifications. The other fields say what happened: jobs are
 * `due`, `recurring` jobs changed, a queue with a concurrency limit has `room`, an outbox `message` can be sent, or
 * running jobs got a `cancel` request.
 */
interface Notification {
  readonly from: string;
  readonly due?: true;
  /** The lanes of all jobs that `due` announces. Without it they may be anywhere. */
  readonly lanes?: readonly NotifiedLane[] | undefined;
  readonly recurring?: true;
  readonly room?: true;
  readonly message?: true;
  /** No message that `message` announces was due earlier. */
  readonly messageSince?: Micros;
  readonly cancel: readonly JobKey[];
}

const flags = ['recurring', 'room', 'message'] as const;
/** NOTIFY takes up to 8,000 bytes. */
const maxPayloadBytes = 7900;
const maxInt32 = 2_147_483_647;

/**
 * Combines hints into one NOTIFY payload. If it is too long, the lanes are dropped, so executors poll. If it still is,
 * so are the cancel requests: a job's executor learns of them when it next renews its lease.
 */
export function payloadOf(sender: string, hints: readonly Hint[]): string {
  const due = hints.filter(hint => hint.kind === 'due');
  const messageSince = soonest(hints.map(hint => (hint.kind === 'message' ? (hint.since ?? 0) : null))) ?? 0;
  const withoutLanes: Notification = {
    from: sender,
    cancel: hints.flatMap(hint => (hint.kind === 'cancel' ? [hint.key] : [])),
    ...(due.length > 0 && { due: true }),
    ...Object.fromEntries(flags.filter(flag => hints.some(({ kind }) => kind === flag)).map(flag => [flag, true])),
    ...(messageSince > 0 && { messageSince }),
  };
  const areLanesKnown = due.length > 0 && due.every(({ lanes }) => lanes !== undefined);
  const lanes = areLanesKnown ? mergedLanes(due.flatMap(hint => hint.lanes!)) : undefined;

  return (
    ifFitting({ ...withoutLanes, lanes }) ?? ifFitting(withoutLanes) ?? JSON.stringify({ ...withoutLanes, cancel: [] })
  );
}

/**
 * The hints in a NOTIFY payload, or none if `receiver` has sent it. Never throws and ignores what is malformed, because
 * any database user can send a NOTIFY.
 */
export function hintsOf(payload: string | undefined, receiver: string): Hint[] {
  const fields = fieldsOf(parsed(payload));
  if (fields.from === receiver) {
    return [];
  }

  const cancelled = Array.isArray(fields.cancel) ? fields.cancel.filter(isKey) : [];
  const since = isInteger(fields.messageSince, 1, latestInstant) && { since: fields.messageSince };
  return [
    ...(fields.due ? [dueHint(lanesOf(fields.lanes) ?? 'anywhere')] : []),
    ...flags.filter(flag => fields[flag]).map(kind => ({ kind, ...(kind === 'message' && since) })),
    ...cancelled.map(key => ({ kind: 'cancel' as const, key })),
  ];
}

function ifFitting(notification: Notification): string | null {
  const payload = JSON.stringify(notification);
  return byteLength(payload) <= maxPayloadBytes ? payload : null;
}

function parsed(payload: string | undefined): unknown {
  try {
    return JSON.parse(payload ?? '{}');
  } catch {
    return null;
  }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return (value ?? {}) as Record<string, unknown>;
}

/** Null unless every lane is valid: a claim sends them to the database, and a skipped lane's jobs would wait. */
function lanesOf(given: unknown): NotifiedLane[] | null {
  const lanes = Array.isArray(given) ? given.map(laneOf) : [];
  return lanes.length > 0 && lanes.every(lane => lane !== null) ? lanes : null;
}

/** Copies only the known fields. */
function laneOf(given: unknown): NotifiedLane | null {
  const { queue, name, version, priority, count, since, until } = fieldsOf(given);
  const isValid =
    isName(queue) &&
    isName(name) &&
    isName(version) &&
    isInteger(priority, -maxInt32, maxInt32) &&
    isInteger(count, 1, maxInt32) &&
    isInteger(since, earliestInstant, latestInstant) &&
    isInteger(until, since, latestInstant);

  return isValid ? { queue, name, version, priority, count, since, until } : null;
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= 255 && isStorable(value);
}

function isInteger(value: unknown, min: number, max: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}

function isKey(key: unknown): key is JobKey {
  const { scope, id } = fieldsOf(key);
  return typeof scope === 'string' && typeof id === 'string';
}
