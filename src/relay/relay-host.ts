import type { Clock } from '../core/basics/clock.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { OutboxStore } from '../core/contracts/messages.ts';
import type { EventStream } from '../core/events/event-stream.ts';
import type { MessagingProblems } from '../core/events/problems.ts';
import type { CloseWatchParts } from '../core/loops/close-watch.ts';
import type { JobsTelemetry } from '../core/telemetry/telemetry.ts';

/** The dependencies of an outbox relay (`jobs.relay()`), provided by `Jobs`. */
export interface RelayHost {
  readonly store: OutboxStore;
  /**
   * @throws AmbientTransactionError inside a transaction, whose async context the relay's background loops would keep
   * after it ends
   */
  readonly refuseTransaction: () => void;
  readonly beforeClose: CloseWatchParts['beforeClose'];
  /** The default `pollInterval`, if the database has its own. */
  readonly pollIntervalMs?: number | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventStream;
  readonly messagingProblems: MessagingProblems;
  /** From 0 (inclusive) to 1, such as `Math.random`. */
  readonly random: () => number;
  /** @default none */
  readonly telemetry?: JobsTelemetry | undefined;
}
