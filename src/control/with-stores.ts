import type { Logger } from '../core/basics/logger.ts';
import type { InboxQueries } from '../core/contracts/inbox-queries.ts';
import type { JobQueries } from '../core/contracts/job-queries.ts';
import type { LaneQueries } from '../core/contracts/lane-queries.ts';
import type { JobStore } from '../core/contracts/job-store.ts';
import type { OutboxQueries } from '../core/contracts/outbox-queries.ts';
import type { QueueStore } from '../core/contracts/queue-store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { EventEmitter } from '../core/events/emit-job-events.ts';
import type { MessagingProblems } from '../core/events/messaging-problems.ts';

/** What people's calls read and change, and where they tell of it. */
export interface ControlStores {
  readonly jobs: JobStore & JobQueries & Required<LaneQueries>;
  readonly queues: QueueStore;
  readonly recurring: RecurringStore;
  readonly events: EventEmitter;
  readonly logger: Logger;
  /** The remaining members are absent in memory, which has neither messages nor a schema. */
  readonly outbox?: OutboxQueries;
  readonly inbox?: InboxQueries;
  readonly messagingProblems?: Pick<MessagingProblems, 'current'>;
  /** Returns the tables that the database role may not read, such as `inbox`. @throws SchemaMissingError */
  readonly checkSchema?: () => Promise<readonly string[]>;
}

/**
 * Runs a call on the stores that it needs, or throws if it may not be made here. Errors name the operation.
 *
 * @throws AmbientTransactionError before any SQL
 */
export type WithStores<S extends Partial<ControlStores> = ControlStores> = <T>(
  operation: string,
  work: (stores: S) => Promise<T>,
) => Promise<T>;
