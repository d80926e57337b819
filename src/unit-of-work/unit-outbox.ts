import type { EntityManager } from '@mikro-orm/core';
import type { Session } from '../adapter/sql/session.ts';
import { tablesOf, type Tables } from '../adapter/sql/tables.ts';
import {
  assertSameMessage,
  assertStorable,
  writePendingRows,
  type InsertMessages,
} from '../adapter/store/write-messages.ts';
import { refuseMissingId } from '../adapter/transactions/state/missing-id.ts';
import { startSavepointLog } from '../adapter/transactions/state/pending-calls.ts';
import { PendingMessages } from '../adapter/transactions/state/pending-messages.ts';
import type { TransactionRecord } from '../adapter/transactions/state/transaction-record.ts';
import type { CreationClock, Micros } from '../core/basics/clock.ts';
import type { Message, OutboxOptions } from '../core/messages/message.ts';
import { publicationOf, withTrace } from '../core/messages/publication.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';

/** Implements `unit.outbox`, and writes the `PendingMessages` of one `jobs.unitOfWork` transaction. */
export class UnitOutbox<Em extends EntityManager> {
  readonly pending = new PendingMessages();
  readonly #clock: CreationClock;
  readonly #dependencies: UnitOfWorkDependencies<Em>;
  readonly #tables: Tables;

  /** @param tables where the unit writes its messages */
  constructor(clock: CreationClock, dependencies: UnitOfWorkDependencies<Em>, tables: Tables) {
    this.#clock = clock;
    this.#dependencies = dependencies;
    this.#tables = tables;
  }

  /** @throws InvalidMessageError, InvalidSubmissionError, MessageContractError */
  add(message: Message, options: OutboxOptions | undefined, em: EntityManager, madeIn: TransactionRecord): void {
    const { dialect, traced, telemetry } = this.#dependencies;
    const publication = publicationOf(message, options, traced);
    const { id, row } = publication;
    const addition = { madeIn, isOfUnit: true };
    refuseMissingId(em, 'message', [publication]);
    if (row !== null) {
      assertStorable(row, dialect);
      const known = this.pending.rowsOf(id).find(({ tables }) => tables === this.#tables);
      if (known !== undefined) assertSameMessage(known.message, row);
      this.pending.addRow({ message: { ...row, createdAt: this.#clock.next() }, tables: this.#tables, addition });
    }

    const held = publication.jobs.map(submission => ({ submission, tables: tablesOf(em), addition }));
    for (const job of held) this.pending.addJob(job);
    // The rollback of a parallel savepoint would undo the rows that the message announces, so it must fail the commit.
    if (madeIn.isSavepoint) startSavepointLog(madeIn).expect(madeIn, `the outbox message "${id}"`);
    if (telemetry === undefined || held.length === 0) return;

    // The jobs are recorded now, because their insert runs outside the caller's span and baggage.
    const recorded = telemetry.send('stage', publication.jobs, () => {
      for (const job of held) job.submission = withTrace(job.submission, traced);
      return Promise.resolve();
    });
    // `add()` is synchronous, so a hook's rejection has no caller, and would end the process.
    void Promise.allSettled([recorded]);
  }

  /** Call it after the final flush, whose row locks determine the order of concurrent transactions. */
  stageJobs(em: Em): Promise<void> | undefined {
    return this.pending.jobs('all').length === 0 ? undefined : this.#dependencies.stageBuffered(em);
  }

  /**
   * @returns the earliest due time, or nothing if there is no message
   * @throws MessageContractError if a different stored message has the id
   */
  write({ tables, write, isTransaction }: Session, insert: InsertMessages | undefined): Promise<Micros> | undefined {
    const rows = this.pending.rows('all');
    const session = { write, isTransaction, dialect: this.#dependencies.dialect };

    return rows.length === 0 ? undefined : writePendingRows(session, rows, this.#clock.now(), { tables, insert });
  }
}
