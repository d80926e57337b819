import { dateOf, microsOfMs, type Micros } from '../core/basics/time.ts';
import { ClockJumpGuard } from '../core/loops/clock-jump-guard.ts';
import { CloseWatch } from '../core/loops/close-watch.ts';
import { outside } from '../core/loops/outside.ts';
import { PruneBatches } from '../core/loops/prune-batches.ts';
import { settlesWithin, sleep } from '../core/loops/sleep.ts';
import { stopOnSignals } from '../core/loops/stop-on-signals.ts';
import { detachedBy } from '../core/telemetry/measured.ts';
import { RelayLoop } from './relay-loop.ts';
import type { RelayHost } from './relay-host.ts';
import { resolveRelayOptions, type RelayOptions, type ResolvedRelayOptions } from './relay-options.ts';

const day: Micros = 86_400_000_000;
const pruneEveryMs = 600_000;
/** What a stop has after the last call: two seconds to write the outcomes, and the rest to close the transport. */
const lastWorkMs = 5000;

/**
 * Sends outgoing messages from `start()` to `stop()`. It can be started again after that. Any number of processes can run
 * relays on one database.
 */
export class Relay {
  readonly #host: RelayHost;
  readonly #options: ResolvedRelayOptions;
  readonly #detached: ReturnType<typeof detachedBy>;
  #started: Promise<StartedRelay> | null = null;
  #stopped: Promise<void> = Promise.resolve();
  readonly #closeWatch: CloseWatch;

  /** @throws InvalidOptionError */
  constructor(host: RelayHost, options: RelayOptions) {
    this.#host = host;
    this.#options = resolveRelayOptions(options);
    this.#detached = detachedBy(host.telemetry);
    this.#closeWatch = new CloseWatch({
      beforeClose: host.beforeClose,
      logger: host.logger,
      what: 'a relay',
      isStarted: () => this.isStarted,
      stop: () => this.stop(),
    });
  }

  /** Whether it was started and not stopped since. */
  get isStarted(): boolean {
    return this.#started !== null;
  }

  /**
   * Begins to send, and resolves. A second call has no effect and resolves with the first. If it rejects, nothing is left
   * running and you can call it again.
   *
   * @throws AmbientTransactionError inside a transaction
   * @throws SchemaMissingError if the tables are missing, or a migration of this version
   */
  start(): Promise<void> {
    if (this.#started === null) {
      const started = this.#start(this.#stopped);
      this.#started = started;
      this.#closeWatch.begin();
      started.catch(() => {
        if (this.#started === started) {
          this.#started = null;
          this.#closeWatch.endUnlessStarted();
        }
      });
    }

    return this.#started.then(() => {});
  }

  /**
   * Lets the current call of the transport end, writes what became of its messages, gives back the others, and closes the
   * transport. Call it before you close the ORM. If the database doesn't answer, it gives up five seconds after `timeout` and
   * logs `stop_incomplete`. It never rejects, and may be called several times. Don't call it inside a transaction of the
   * same ORM.
   */
  stop(): Promise<void> {
    if (this.#started !== null) {
      const started = this.#started;
      this.#started = null;
      this.#stopped = this.#detached(() => this.#stop(started)).finally(() => this.#closeWatch.endUnlessStarted());
    }

    return this.#stopped;
  }

  /**
   * Calls `stop()` when the process gets one of these signals, and then ends the process, as `stopOnSignals()` of an
   * executor does.
   *
   * @returns a function that removes the listeners
   * @throws InvalidOptionError for an unknown signal, or one that can't be listened for
   */
  stopOnSignals(signals: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT']): () => void {
    return stopOnSignals(this, signals);
  }

  async #start(stopped: Promise<void>): Promise<StartedRelay> {
    this.#host.refuseTransaction();
    await this.#host.store.check();
    await stopped;
    await this.#warnOfOldMessages();

    return this.#detached(() => new StartedRelay(this.#host, this.#options));
  }

  async #stop(started: Promise<StartedRelay>): Promise<void> {
    const closed = started.then(
      relay => relay.close(),
      () => {},
    );

    if (!(await settlesWithin(closed, this.#options.timeoutMs + lastWorkMs))) {
      this.#host.logger.error(
        { event: 'stop_incomplete' },
        'the relay stopped waiting for the database or the transport; what it held will be sent again. Was `stop()` called inside a ' +
          'transaction?',
      );
    }
  }

  /** They may have been sent by other means. */
  async #warnOfOldMessages(): Promise<void> {
    const { store, clock, logger } = this.#host;
    const old = await store.neverClaimed(clock.now() - day);

    if (old !== null) {
      const since = dateOf(old.since).toISOString();
      logger.warn(
        { event: 'old_messages', count: old.count, since },
        `the relay will send ${old.count} messages that have waited for more than a day, the first since ${since}. If they were ` +
          'sent by other means, stop it and call `jobs.outbox.discard({ createdBefore }, { limit })`',
      );
    }
  }
}

/** A relay from its start to its stop. */
class StartedRelay {
  readonly #host: RelayHost;
  readonly #options: ResolvedRelayOptions;
  readonly #stopping = new AbortController();
  readonly #loops: Promise<unknown>;
  readonly #unsubscribe: () => Promise<void>;

  constructor(host: RelayHost, options: ResolvedRelayOptions) {
    this.#host = host;
    this.#options = options;
    const loop = new RelayLoop(host, options);
    // A hint comes from whoever committed: what it sets off must not run in the context of a host's transaction.
    this.#unsubscribe = host.store.subscribe(({ kind }) => {
      if (kind === 'message' || kind === 'missed') {
        outside(() => loop.wake());
      }
    });
    this.#loops = Promise.all([loop.run(this.#stopping.signal), this.#prune(this.#stopping.signal)]);
  }

  async close(): Promise<void> {
    const { transport } = this.#options;
    const { logger } = this.#host;
    this.#stopping.abort();
    await this.#loops;
    await this.#unsubscribe();

    try {
      await transport.close?.();
    } catch (error) {
      logger.warn(
        { event: 'transport_close_failed', error },
        'the transport could not be closed; the relay has stopped',
      );
    }
  }

  /** Deletes what has been kept long enough: every ten minutes, or at once while there is more. */
  async #prune(stopping: AbortSignal): Promise<void> {
    const { store, clock, logger } = this.#host;
    const [clockGuard, batches] = [new ClockJumpGuard(clock, logger), new PruneBatches()];

    while (!stopping.aborted) {
      let hasMore = false;
      try {
        const now = await clockGuard.now();
        const retention = microsOfMs(this.#options.retentionMs);
        hasMore = now !== null && (await batches.next(limit => store.prune(now - retention, limit)));
      } catch (error) {
        logger.warn(
          { event: 'prune_messages_failed', error },
          "old messages couldn't be deleted; trying again in ten minutes",
        );
      }
      await sleep(hasMore ? 0 : pruneEveryMs, stopping);
    }
  }
}
