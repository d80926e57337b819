import type { Logger } from '../core/basics/logger.ts';
import type { InboxQueries, OutboxQueries } from '../core/contracts/messages.ts';
import type { QueueStore } from '../core/contracts/queue-store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import type { DatabaseWatch, MessagingProblems } from '../core/events/problems.ts';
import type { Store } from '../core/contracts/store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { RequestRecords } from '../core/internal-api/request-records.ts';
import type { LimitKeyStore } from '../core/contracts/limits.ts';
import type { KeylessEntity } from '../core/job/missing-id.ts';

/** The stores that the admin API reads and changes, and the destinations of its events and log entries. */
export interface ControlStores {
  readonly jobs: Store;
  readonly queues: QueueStore;
  readonly limits: LimitKeyStore;
  readonly recurring: RecurringStore;
  readonly events: EventEmitter;
  readonly logger: Logger;
  /** This and the following members are absent for the memory store, which has neither messages nor a schema. */
  readonly outbox?: OutboxQueries;
  /** Knows the caller's new entities. */
  readonly keyless?: KeylessEntity;
  readonly inbox?: InboxQueries;
  readonly idempotency?: RequestRecords;
  readonly messagingProblems?: Pick<MessagingProblems, 'current'>;
  readonly databaseWatch?: Pick<DatabaseWatch, 'current'> | undefined;
  /** Returns the tables that the database role may not read, such as `inbox`. @throws SchemaMissingError */
  readonly checkSchema?: () => Promise<readonly string[]>;
}

/**
 * Runs an admin call with its stores, or throws if it is called inside a transaction. `operation` is the call's name in
 * errors.
 * @throws AmbientTransactionError before any SQL
 */
export type WithStores<S extends Partial<ControlStores> = ControlStores> = <T>(
  operation: string,
  work: (stores: S) => Promise<T>,
) => Promise<T>;
