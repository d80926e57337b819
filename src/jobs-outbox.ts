import type { EntityManager } from '@mikro-orm/core';
import type { MikroOrmAdapter } from './adapter/mikro-orm-adapter.ts';
import type { OutboxControl } from './admin/outbox.ts';
import { synchronous } from './core/job/submission.ts';
import {
  checkedOutboxOptions,
  InvalidMessageError,
  type Message,
  type OutboxOptions,
} from './core/messages/message.ts';
import { refuseMissingId } from './adapter/transactions/state/missing-id.ts';
import { publicationOf, withTrace, type Publication, type Traced } from './core/messages/publication.ts';
import type { JobsTelemetry } from './core/telemetry/telemetry.ts';

/** The transactional outbox: adds outgoing messages in your transaction, and lets operators manage them. */
export interface JobsOutbox extends OutboxControl {
  /**
   * Adds an outgoing message, and enqueues its subscribers, in the open transaction of `em`: they are stored only if
   * that transaction commits. Adding the same message again has no effect. A message with a `key`, and an ordered
   * subscriber's job, are inserted at the commit, after the flush, so they follow the order of the transactions' writes.
   * Their conflicts with stored ones then fail the commit instead of this call.
   *
   * @throws InvalidMessageError, TransactionRequiredError, EntityManagerMismatchError before any SQL
   * @throws InvalidSubmissionError before any SQL, if a subscriber refuses the payload
   * @throws MessageContractError if a different message has this id; roll back your transaction
   * @throws JobIdentityConflictError if a different job has the id of a subscriber's job; roll back your transaction
   */
  add(em: EntityManager, message: Message, options?: OutboxOptions): Promise<void>;
  /**
   * Replaces `em.flush()`: writes the pending changes of `em` and adds messages as `add()` does, all or nothing. It
   * follows the rules of `stageAndFlush()`: outside a transaction, everything has committed when the promise resolves.
   * If it rejects, discard or clear `em`, whose entities may no longer match the database.
   *
   * @param messages or a synchronous function that returns them, which runs once, after generated ids are assigned
   * @param options apply to each message
   * @throws TransactionRequiredError before any SQL, if the flush would have no transaction
   * @throws TransactionEndedError if a concurrent flush of `em` has failed, or that of an earlier call
   */
  addAndFlush(em: EntityManager, messages: Messages | (() => Messages), options?: OutboxOptions): Promise<void>;
}

type Messages = Message | readonly Message[];

/** @internal */
export function outboxOf(
  control: OutboxControl,
  adapter: Pick<MikroOrmAdapter<EntityManager>, 'inTransactionOf' | 'addMessages' | 'stageAndFlush'>,
  traced: Traced,
  telemetry: JobsTelemetry | undefined,
): JobsOutbox {
  const add = (em: EntityManager, prepare: () => Publication[]) => {
    return adapter.inTransactionOf(em, async () => {
      const publications = prepare();
      refuseMissingId(em, 'message', publications);
      const jobs = publications.flatMap(publication => publication.jobs);
      if (telemetry === undefined || jobs.length === 0) return adapter.addMessages(em, publications);

      await telemetry.send('stage', jobs, () => {
        const inSpan = publications.map(each => ({ ...each, jobs: each.jobs.map(job => withTrace(job, traced)) }));
        return adapter.addMessages(em, inSpan);
      });
    });
  };

  return Object.freeze<JobsOutbox>({
    ...control,
    add: (em, message, options) => add(em, () => [publicationOf(message, options, traced)]),
    addAndFlush: (em, messages, options) => {
      return adapter.stageAndFlush(em, 'outbox.addAndFlush', () => {
        const publications = deferredPublications(em, messages, options, traced);
        return transaction => add(transaction, publications);
      });
    },
  });
}

/** Validates the arguments of `addAndFlush()` as far as is possible before the flush. */
function deferredPublications(
  em: EntityManager,
  given: Messages | (() => Messages),
  options: OutboxOptions | undefined,
  traced: Traced,
): () => Publication[] {
  const publicationsOf = (messages: Messages) =>
    Array.from(Array.isArray(messages) ? messages : [messages], each =>
      publicationOf(each as Message, options, traced),
    );
  if (typeof given !== 'function') {
    const publications = publicationsOf(given);
    refuseMissingId(em, 'message', publications);
    return () => publications;
  }

  if (options !== undefined) checkedOutboxOptions(options);
  const messages = synchronous(given, asynchronousError);
  return () => publicationsOf(messages());
}

function asynchronousError(): InvalidMessageError {
  return new InvalidMessageError('messages', 'be returned synchronously', {
    message:
      'Invalid message: the function passed to `outbox.addAndFlush()` must be synchronous. Await what it needs before the call.',
  });
}
