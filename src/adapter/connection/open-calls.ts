import type { EntityManager } from '@mikro-orm/core';
import { msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { onExit } from '../../core/loops/on-exit.ts';
import { awaitOnSignals } from '../../core/loops/stop-on-signals.ts';
import { nextTurn, setStallTimer, settlesWithin } from '../../core/loops/waiting.ts';
import { beforeClose } from '../patches/before-close.ts';
import { silenceReportOf } from '../silence/silence-report.ts';
import type { AcquireTimeout } from './run.ts';

/** How long a shutdown waits in total. The default `drainTimeout` of the NestJS module is the same. */
const drainTimeoutMs = 20_000;
/** The wait of a shutdown phase that begins when that time is used up. */
const lastChanceMs = 1000;
/** A drain that begins this long after the first belongs to another shutdown. */
const longestShutdownMs = 60_000;

/** What a call would store, for the log. */
interface Subject {
  readonly messageId?: string;
  readonly messageIds?: readonly string[];
  readonly jobs?: ReadonlyArray<{ readonly id: string }>;
}

/**
 * The application's unfinished `consume()`, `execute()` and `submit()` calls. A message handler makes them for events
 * that its transport may never redeliver, so they outlast a burst, and a shutdown awaits them.
 */
export class OpenCalls {
  readonly #em: EntityManager;
  readonly #logger: Logger | undefined;
  readonly #calls = new Map<Promise<unknown>, Subject>();
  #unwatch: ReadonlyArray<() => void> = [];
  #backlogMovedAt: Micros = -Infinity;
  #shutdownBeganAt: Micros = -Infinity;

  constructor(em: EntityManager, logger: Logger | undefined) {
    this.#em = em;
    this.#logger = logger;
  }

  /** A timer for `connectionTimeout` that restarts while the calls ahead of the waiting one are served. */
  readonly setTimer: NonNullable<AcquireTimeout['setTimer']> = (ms, onTimeout) =>
    setStallTimer(ms, () => this.#backlogMovedAt, onTimeout);

  /** @param hadConnection whether a call that has failed was served, as when its callback threw a business error */
  async track<T>(
    call: Promise<T>,
    subject: Subject,
    connectionTimeoutMs: number,
    hadConnection?: () => boolean,
  ): Promise<T> {
    const beganAt = uptime.now();
    if (this.#calls.size === 0) this.#watch();
    this.#calls.set(call, subject);

    let wasServed = true;
    try {
      return await call;
    } catch (error) {
      wasServed = hadConnection?.() ?? false;
      throw error;
    } finally {
      // A quick call wasn't in a backlog, and must not extend the wait of one whose connection attempt hangs.
      if (wasServed && msBetween(beganAt, uptime.now()) >= connectionTimeoutMs / 4) this.#backlogMovedAt = uptime.now();
      this.#forget(call);
    }
  }

  /**
   * Awaits the calls made so far, and then those that arrived meanwhile. It doesn't wait until none is left, because a
   * transport may keep delivering. A shutdown drains in several phases, which share one deadline. Never rejects.
   */
  readonly drain = async (): Promise<void> => {
    if (this.#calls.size === 0) {
      return;
    }
    if (msBetween(this.#shutdownBeganAt, uptime.now()) > longestShutdownMs) {
      this.#shutdownBeganAt = uptime.now();
    }

    const leftMs = Math.max(drainTimeoutMs - msBetween(this.#shutdownBeganAt, uptime.now()), lastChanceMs);
    // The extra turn lets the last caller acknowledge its message.
    const awaitCurrent = () => Promise.allSettled(this.#calls.keys()).then(() => nextTurn());
    const silence = silenceReportOf(this.#em.getDriver());
    const ended = Promise.race([awaitCurrent().then(awaitCurrent), silence.whenGivenUp().then(() => 'unreachable')]);

    if (!(await silence.whileStopping(settlesWithin(ended, leftMs)))) {
      this.#giveUp(`the shutdown waited ${drainTimeoutMs / 1000} s, and continues`);
    } else if ((await ended) === 'unreachable') {
      this.#giveUp('the database is unreachable, so the shutdown continues');
    }
  };

  /** The listeners exist only while calls are open, so that neither the process nor the ORM retains an unused `Jobs`. */
  #watch(): void {
    this.#unwatch = [
      awaitOnSignals(this.drain),
      onExit(() => this.#giveUp('the process exits')),
      beforeClose(this.#em, this.#beforeClose),
    ];
  }

  readonly #beforeClose = async (isForced: boolean): Promise<void> => {
    if (!isForced) await this.drain();
    this.#giveUp('the ORM closes');
  };

  /** Logs every id, because an operator needs them all to send the messages again. */
  #giveUp(occasion: string): void {
    const subjects = [...this.#calls.values()];
    if (subjects.length === 0) {
      return;
    }

    this.#calls.forEach((_, call) => this.#forget(call));
    this.#logger?.error(
      {
        event: 'stop_incomplete',
        calls: subjects.length,
        messageIds: subjects.flatMap(({ messageId, messageIds = [] }) => messageId ?? messageIds),
        jobIds: subjects.flatMap(({ jobs = [] }) => jobs.map(({ id }) => id)),
      },
      `${occasion} with unfinished \`consume()\`, \`execute()\` or \`submit()\` calls; ` +
        'their work may be lost unless it is redelivered',
    );
  }

  #forget(call: Promise<unknown>): void {
    if (this.#calls.delete(call) && this.#calls.size === 0) {
      this.#unwatch.forEach(unwatch => unwatch());
    }
  }
}
