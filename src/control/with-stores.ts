import type { Logger } from '../core/basics/logger.ts';
import type { InboxQueries } from '../core/contracts/messages/inbox-queries.ts';
import type { JobQueries } from '../core/contracts/queries/job-queries.ts';
import type { LaneQueries } from '../core/contracts/queries/lane-queries.ts';
import type { JobStore } from '../core/contracts/job-store.ts';
import type { OutboxQueries } from '../core/contracts/messages/outbox-queries.ts';
import type { QueueStore } from '../core/contracts/queue-store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { EventEmitter } from '../core/events/emit-job-events.ts';
import type { MessagingProblems } from '../core/events/messaging-problems.ts';

/** The stores that the admin API reads and changes, and the destinations of its events and log entries. */
export interface ControlStores {
  readonly jobs: JobStore & JobQueries & Required<LaneQueries>;
  readonly queues: QueueStore;
  readonly recurring: RecurringStore;
  readonly events: EventEmitter;
  readonly logger: Logger;
  /** This and the following members are absent for the memory store, which has neither messages nor a schema. */
  readonly outbox?: OutboxQueries;
  readonly inbox?: InboxQueries;
  readonly messagingProblems?: Pick<MessagingProblems, 'current'>;
  /** Returns the tables that the database role may not read, such as `inbox`. @throws SchemaMissingError */
  readonly checkSchema?: () => Promise<readonly string[]>;
}

/**
 * Runs an admin call with its stores, or throws if it isn't allowed in this context. Errors name the operation.
 * @throws AmbientTransactionError before any SQL
 */
export type WithStores<S extends Partial<ControlStores> = ControlStores> = <T>(
  operation: string,
  work: (stores: S) => Promise<T>,
) => Promise<T>;
