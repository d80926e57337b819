import type { EntityManager } from '@mikro-orm/core';
import type { OutboxControl } from './control/messages.ts';
import type { JobHandler as Handler, JobOf as Job } from './core/attempts/handler.ts';
import type { AnyDefinition } from './core/job/definition.ts';
import type { Message, OutboxOptions } from './core/messages/message.ts';

/** The type of a standalone handler function: `JobHandler<typeof chargeCard, EntityManager>`. */
export type JobHandler<D extends AnyDefinition, Em = EntityManager> = Handler<D, Em>;

/**
 * The type of the job parameter of a handler method: `charge(job: JobOf<typeof chargeCard>)`. Its step methods are
 * `unknown` unless the definition has `steps` or `signals`.
 */
export type JobOf<D extends AnyDefinition, Em = EntityManager> = Job<D, Em>;

/** The transactional outbox: adds outgoing messages in your transaction, and lets operators manage them. */
export interface JobsOutbox extends OutboxControl {
  /**
   * Adds an outgoing message in the open transaction of `em`: it is stored only if that transaction commits. Adding the
   * same message again has no effect. With a `key`, update the related rows first: their locks determine the order of
   * concurrent transactions.
   *
   * @throws InvalidMessageError, TransactionRequiredError, EntityManagerMismatchError before any SQL
   * @throws MessageContractError if a different message has this id; roll back your transaction
   */
  add(em: EntityManager, message: Message, options?: OutboxOptions): Promise<void>;
}
