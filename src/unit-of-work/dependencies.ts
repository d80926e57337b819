import type { OwnSession } from '../adapter/connection/own-session.ts';
import type { SqlDialect } from '../adapter/sql/dialect.ts';
import type { ConnectionLimit } from '../adapter/connection/begun-within.ts';
import type { Clock } from '../core/basics/clock.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { StageResult } from '../core/job/snapshot.ts';
import type { ConnectionBudget } from '../core/loops/connection-budget.ts';
import type { OutboxOptions } from '../core/messages/message.ts';
import type { JobsTelemetry } from '../core/telemetry/telemetry.ts';
import type { UnitOfWorkOptions } from './options.ts';

/** What a unit of work is made of; `Jobs` puts it together. */
export interface UnitOfWorkDependencies<Em> {
  readonly dialect: Pick<SqlDialect, 'hasOneWriter' | 'transactionOptions' | 'newestOfKeys'>;
  readonly session: OwnSession;
  readonly budget: Pick<ConnectionBudget, 'run'>;
  /** How long each call waits for a connection. */
  readonly connectionLimit: Omit<ConnectionLimit, 'operation'>;
  /** An EntityManager of the host's ORM with nothing in it: no transaction, no context, the host's subscribers and filters. */
  fork(): Em;
  /** Runs work where it finds the further ORMs that it may use. */
  inContext<T>(work: () => T): T;
  /** @throws AmbientTransactionError when called inside a transaction of that ORM */
  refuseAmbientTransaction(operation: string): void;
  /** `jobs.stage()`: one submission or several, in the EntityManager's transaction. */
  stage(em: Em, ...given: readonly unknown[]): Promise<StageResult | StageResult[]>;
  /** The options of an outgoing message, with the current trace context unless they have one. @default as they are */
  traced?(options?: OutboxOptions): OutboxOptions | undefined;
  /** Tells relays that messages were committed. */
  tellMessages(): void;
  /** Resolves after so many ms, rejects when the signal is aborted before. */
  delay(ms: number, signal: AbortSignal): Promise<void>;
  readonly clock: Clock;
  /** From 0 (inclusive) to 1. */
  random(): number;
  readonly logger: Logger;
  /** @default none */
  readonly telemetry?: JobsTelemetry | undefined;
  readonly options?: UnitOfWorkOptions;
}
