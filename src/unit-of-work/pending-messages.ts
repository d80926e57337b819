import type { EntityManager } from '@mikro-orm/core';
import type { Session } from '../adapter/sql/session.ts';
import { tablesOf, type Tables } from '../adapter/sql/tables.ts';
import { refuseMissingId } from '../adapter/transactions/state/missing-id.ts';
import {
  assertSameMessage,
  assertStorable,
  writeMessages,
  type InsertMessages,
  type PendingMessage,
} from '../adapter/store/write-messages.ts';
import { startSavepointLog } from '../adapter/transactions/state/pending-calls.ts';
import type {
  BufferedJob,
  MessageBuffer,
  TransactionRecord,
} from '../adapter/transactions/state/transaction-record.ts';
import type { CreationClock, Micros } from '../core/basics/clock.ts';
import type { Submission } from '../core/job/submission.ts';
import type { FrozenMessage, Message, OutboxOptions } from '../core/messages/message.ts';
import { publicationOf, withTrace, type Publication } from '../core/messages/publication.ts';
import { isOrdered, orderedKeysOf } from '../core/rules/insert-rules.ts';
import type { UnitOfWorkDependencies } from './dependencies.ts';

interface Entry {
  readonly message: PendingMessage;
  /** The transaction or savepoints that added the message. It is written unless all of them were rolled back. */
  readonly addedIn: TransactionRecord[];
}

interface PendingJob extends BufferedJob {
  submission: Submission;
  /** Those of the EntityManager that added the message, as for `unit.stage()`. Its schema may change before the commit. */
  readonly tables: Tables;
  readonly addedIn: TransactionRecord;
}

/** Buffers the outbox messages of one `jobs.unitOfWork` transaction, and their subscribers' jobs, until its commit. */
export class PendingMessages<Em extends EntityManager> implements MessageBuffer {
  readonly #clock: CreationClock;
  readonly #dependencies: UnitOfWorkDependencies<Em>;
  readonly #tables: Tables;
  readonly #entries = new Map<string, Entry>();
  readonly #keys = new Set<string | null>();
  readonly #jobs: PendingJob[] = [];
  readonly #orderedJobs = new Map<string, PendingJob[]>();

  /** @param tables where the unit writes its messages */
  constructor(clock: CreationClock, dependencies: UnitOfWorkDependencies<Em>, tables: Tables) {
    this.#clock = clock;
    this.#dependencies = dependencies;
    this.#tables = tables;
  }

  get hasRows(): boolean {
    return [...this.#entries.values()].some(isKept);
  }

  get hasJobs(): boolean {
    return this.#jobs.some(isUnwritten);
  }

  /** Implements `unit.outbox.add()`. @throws InvalidMessageError, InvalidSubmissionError, MessageContractError */
  add(message: Message, options: OutboxOptions | undefined, em: EntityManager, addedIn: TransactionRecord): void {
    const { dialect, traced, telemetry } = this.#dependencies;
    const publication = publicationOf(message, options, traced);
    refuseMissingId(em, 'message', [publication]);
    if (publication.row !== null) assertStorable(publication.row, dialect);

    this.#checkRepeated(publication);
    this.#hold(publication, tablesOf(em), addedIn);
    if (addedIn.isSavepoint) expectNoConflict(publication, addedIn);
    if (telemetry === undefined || publication.jobs.length === 0) return;

    // The jobs are recorded now, because their insert runs outside the caller's span and baggage.
    const held = this.#jobs.slice(-publication.jobs.length);
    const recorded = telemetry.send('stage', publication.jobs, () => {
      for (const job of held) job.submission = withTrace(job.submission, traced);
      return Promise.resolve();
    });
    // `add()` is synchronous, so a hook's rejection has no caller, and would end the process.
    void Promise.allSettled([recorded]);
  }

  defer(publications: readonly Publication[], tables: Tables, addedIn: TransactionRecord): boolean {
    const isOwnOutbox = [this.#tables, this.#dependencies.session.tables].some(
      ({ outbox }) => outbox.sql === tables.outbox.sql,
    );
    if (!isOwnOutbox || !publications.some(({ row }) => row?.key != null && this.#keys.has(row.key))) {
      return false;
    }

    publications.forEach(publication => this.#checkRepeated(publication));
    for (const publication of publications) {
      this.#hold(publication, tables, addedIn);
      expectNoConflict(publication, addedIn);
    }
    return true;
  }

  jobsBefore(submissions: readonly Submission[], { job: table }: Tables): () => BufferedJob[] {
    const lists = orderedKeysOf(submissions).map(key => this.#orderedJobs.get(key) ?? []);
    const lengths = lists.map(({ length }) => length);
    const isDue = (job: PendingJob) => job.tables.job.sql === table.sql && isUnwritten(job);

    return () => lists.flatMap((jobs, index) => jobs.slice(0, lengths[index]).filter(isDue));
  }

  /** Call it after the final flush, whose row locks determine the order of concurrent transactions. */
  async stageJobs(em: Em): Promise<void> {
    const byTable = new Map<string, { readonly tables: Tables; readonly submissions: Submission[] }>();
    for (const { tables, submission } of this.#jobs.splice(0).filter(isUnwritten)) {
      const group = byTable.get(tables.job.sql) ?? { tables, submissions: [] };
      byTable.set(tables.job.sql, group);
      group.submissions.push(submission);
    }

    for (const { tables, submissions } of byTable.values()) {
      await this.#dependencies.stageBuffered(em, submissions, tables);
    }
  }

  drop(): void {
    this.#entries.clear();
    this.#keys.clear();
    this.#jobs.length = 0;
    this.#orderedJobs.clear();
  }

  /**
   * @returns the earliest due time
   * @throws MessageContractError if a different stored message has the id
   */
  write({ tables, write, isTransaction }: Session, insertLast: InsertMessages | undefined): Promise<Micros> {
    const messages = [...this.#entries.values()].filter(isKept).map(({ message }) => message);
    this.drop();

    return writeMessages(
      { tables, write, isTransaction, dialect: this.#dependencies.dialect },
      messages,
      this.#clock.now(),
      { insertLast },
    );
  }

  #checkRepeated({ id, row }: Publication): void {
    const known = this.#entries.get(id);
    if (row !== null && known !== undefined && isKept(known)) assertSameMessage(known.message, row);
  }

  #hold({ row, jobs }: Publication, tables: Tables, addedIn: TransactionRecord): void {
    if (row !== null) this.#holdRow(row, addedIn);
    for (const submission of jobs) this.#holdJob({ submission, tables, addedIn });
  }

  #holdJob(job: PendingJob): void {
    this.#jobs.push(job);
    if (!isOrdered(job.submission)) return;

    const key = job.submission.limitKey!;
    const ofKey = this.#orderedJobs.get(key) ?? [];
    this.#orderedJobs.set(key, ofKey);
    ofKey.push(job);
  }

  #holdRow(message: FrozenMessage, addedIn: TransactionRecord): void {
    const known = this.#entries.get(message.id);
    if (known !== undefined && isKept(known)) {
      known.addedIn.push(addedIn);
      return;
    }

    // A message that is added again after a rollback takes a new place in the order.
    this.#entries.delete(message.id);
    this.#entries.set(message.id, { message: { ...message, createdAt: this.#clock.next() }, addedIn: [addedIn] });
    this.#keys.add(message.key);
  }
}

function isKept({ addedIn }: Entry): boolean {
  return addedIn.some(each => !each.isRolledBack);
}

function isUnwritten({ addedIn, writtenIn }: PendingJob): boolean {
  return !addedIn.isRolledBack && (writtenIn === undefined || writtenIn.isRolledBack);
}

/** The rollback of a parallel savepoint would undo the rows that the message announces, so it must fail the commit. */
function expectNoConflict({ id }: Publication, addedIn: TransactionRecord): void {
  startSavepointLog(addedIn).expect(addedIn, `the outbox message "${id}"`);
}
