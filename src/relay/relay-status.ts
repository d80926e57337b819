import { msBetween, uptime, type Micros } from '../core/basics/clock.ts';
import type { MessageOutcome, StoredMessage } from '../core/contracts/messages.ts';
import { errorKind, LoopHealth, type ProblemReporter } from '../core/events/problems.ts';
import type { RelayHost } from './relay-options.ts';
import type { Sent } from './sender.ts';

const logWindowMs = 60_000;
const maxCausesPerWindow = 10;
const silentAfterMs = 30_000;

/**
 * Logs the failures of a started outbox relay without flooding the log, and reports them to `health()` while they last.
 */
export class RelayStatus {
  readonly #host: RelayHost;
  readonly #parts: Record<Part, { readonly health: LoopHealth; readonly problems: ProblemReporter }>;
  /** Separate from the transport's health, so that an outage is logged even if it follows a refused message. */
  readonly #refusals: LoopHealth;
  readonly #loggedCauses = new Set<string>();
  #windowStart = uptime.now();
  /** The postponed message whose retry is last. A destination counts as failing until that retry. */
  #lastPostponed: { readonly id: string; readonly retryAt: Micros; readonly timer: NodeJS.Timeout } | null = null;

  constructor(host: RelayHost) {
    const part = () => ({ health: new LoopHealth('relay', host.events), problems: host.messagingProblems.reporter() });
    this.#host = host;
    this.#refusals = new LoopHealth('relay', host.events);
    this.#parts = { database: part(), transport: part(), destination: part() };
  }

  /** The first failure is logged. It is reported to `health()` only if the retry fails too. */
  failed(part: Part, error: unknown): void {
    const { health, problems } = this.#parts[part];
    if (health.isFailing) {
      problems.report('relay_failing', `The relay's ${part} keeps failing (${errorKind(error)}). See the relay's log.`);
    }
    health.failed(error);
  }

  worked(part: Part): void {
    this.#parts[part].problems.clear('relay_failing');
    this.#parts[part].health.worked();
  }

  /** Awaits a statement, and reports the database as failing while it hangs, because a hang raises no error. */
  async awaitDatabase<T>(statement: Promise<T>): Promise<T> {
    let wasSilent = false;
    const timer = setInterval(() => {
      wasSilent = true;
      this.failed('database', new Error(`The database did not respond within ${silentAfterMs} ms.`));
    }, silentAfterMs).unref();

    const result = await statement.finally(() => clearInterval(timer));
    if (wasSilent) {
      this.worked('database');
    }
    return result;
  }

  /** Logs messages abandoned by a crashed relay. Call it before they are sent, as that may crash this relay too. */
  claimed(messages: readonly StoredMessage[]): void {
    const count = messages.filter(({ wasAbandoned }) => wasAbandoned).length;
    if (count > 0 && this.#isNew('messages_recovered')) {
      this.#host.logger.warn(
        { event: 'messages_recovered', count },
        'resending messages whose lease expired: their relay crashed, was blocked or lost the database',
      );
    }
  }

  leaseExpired(): void {
    if (this.#isNew('relay_lease_expired')) {
      this.#host.logger.warn(
        { event: 'relay_lease_expired' },
        'the relay held a batch beyond its lease, because the process was blocked or the database was unavailable; ' +
          'another relay may have sent these messages too',
      );
    }
  }

  /** Call when no message is due. Clears the transport's failure from `health()`, because it delays nothing now. */
  idle(): void {
    this.#parts.transport.problems.clear('relay_failing');
  }

  /** Logs the messages that will be retried. Those that won't be are reported by the `message_stopped` event. */
  settled(messages: readonly StoredMessage[], outcomes: readonly MessageOutcome[]): void {
    const isAnySent = outcomes.some(({ state }) => state === 'sent');
    if (isAnySent) {
      this.#refusals.worked();
      this.worked('transport');
    }

    for (const outcome of outcomes) {
      if (outcome.state === 'pending' && outcome.error !== null && this.#isNew(outcome.error)) {
        const { id, name, destination, failureCount } = messages.find(message => message.id === outcome.id)!;
        this.#host.logger.warn(
          { event: 'message_not_sent', id, name, destination, failures: failureCount + 1, error: outcome.error },
          'an outgoing message failed and will be retried',
        );
        if (!isAnySent) {
          this.#refusals.failed(outcome.error);
        }
      }
    }
  }

  /**
   * Reports a destination that is unavailable. Messages that are sent to others meanwhile don't end that.
   *
   * @param graceMs how late a retry can be. If this relay sees none by then, another relay has taken the message.
   */
  trackPostponed({ outcomes, postponed }: Pick<Sent, 'outcomes' | 'postponed'>, graceMs: number): void {
    const [error] = postponed.values();
    if (error !== undefined) {
      this.failed('destination', error);
    }

    for (const outcome of outcomes) {
      if (outcome.state === 'pending' && postponed.has(outcome.id)) {
        this.#awaitRetry(outcome.id, outcome.nextSendAt, graceMs);
      }
    }
    if (outcomes.some(({ id, state }) => state === 'sent' && id === this.#lastPostponed?.id)) {
      this.#endPostponed();
    }
  }

  rowRefused(id: string, error: unknown): void {
    if (this.#isNew(errorKind(error))) {
      this.#host.logger.error(
        { event: 'outbox_row_refused', id, error },
        'a constraint or trigger refused a change to an outgoing message; the relay continues with the others',
      );
    }
  }

  batchReduced(batchSize: number): void {
    this.#host.logger.warn(
      { event: 'relay_batch_reduced', batchSize },
      `a batch did not finish within \`timeout\`, so the relay reduced its batches to ${batchSize}. ` +
        'If this recurs, lower `batchSize` or raise `timeout`',
    );
  }

  close(): void {
    clearTimeout(this.#lastPostponed?.timer);
    Object.values(this.#parts).forEach(({ problems }) => problems.close());
  }

  #awaitRetry(id: string, retryAt: Micros, graceMs: number): void {
    if (retryAt >= (this.#lastPostponed?.retryAt ?? 0)) {
      clearTimeout(this.#lastPostponed?.timer);
      const timer = setTimeout(() => this.#endPostponed(), msBetween(this.#host.clock.now(), retryAt) + graceMs);
      this.#lastPostponed = { id, retryAt, timer: timer.unref() };
    }
  }

  #endPostponed(): void {
    clearTimeout(this.#lastPostponed?.timer);
    this.#lastPostponed = null;
    this.worked('destination');
  }

  /**
   * Whether to log this error. Each cause (the error's first line) is logged once a minute, and at most ten causes a
   * minute, because an error that contains the message's id differs for every message.
   */
  #isNew(error: string): boolean {
    if (msBetween(this.#windowStart, uptime.now()) >= logWindowMs) {
      this.#windowStart = uptime.now();
      this.#loggedCauses.clear();
    }

    const cause = error.split('\n', 1)[0]!;
    if (this.#loggedCauses.has(cause) || this.#loggedCauses.size >= maxCausesPerWindow) {
      return false;
    }
    this.#loggedCauses.add(cause);
    return true;
  }
}

type Part = 'database' | 'transport' | 'destination';
