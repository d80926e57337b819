import type { CreationClock, Micros } from '../core/basics/clock.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { byteLength } from '../core/basics/text.ts';
import type { AttemptRef } from '../core/contracts/attempt.ts';
import {
  isStillStored,
  type BatchStore,
  type CheckpointAnswer,
  type Member,
  type PendingJob,
  type Signal,
  type StepStore,
} from '../core/contracts/step-store.ts';
import { predatesBatch } from '../core/job/batch-id.ts';
import { cancelRow, cancelRows, isCancelRow } from '../core/job/cancel-job.ts';
import { isRealKey } from '../core/job/limit.ts';
import { firstRoundNames, isClosedRound, roundName, wasAwaited, type StoredRounds } from '../core/job/signal-rounds.ts';
import {
  batchCountsOf,
  endedMemberStates,
  exceededLimit,
  flagsOfSent,
  signalRefusal,
  type BatchCounts,
  type Checkpoint,
  type SignalOutcome,
  type StepUsage,
  type StoredStep,
} from '../core/job/steps.ts';
import { signalNote } from '../core/rules/audit-note.ts';
import { isOwner } from '../core/transitions/executor-transitions.ts';
import type { MemoryStoreParts } from './memory-job-store.ts';
import type { MemoryTransaction } from './memory-transaction.ts';
import { wakeJob } from './operations/continuations.ts';
import type { MemoryDatabase } from './tables/memory-database.ts';
import type { StoredJob } from './tables/rows.ts';

/** The steps of in-memory jobs. Every call is atomic, because it runs synchronously. */
export class MemoryStepStore implements StepStore {
  readonly batches: BatchStore;
  readonly #parts: MemoryStoreParts;
  readonly #database: MemoryDatabase;
  readonly #clock: CreationClock;
  readonly #isInHandlerTransaction: boolean;

  constructor(parts: MemoryStoreParts, transaction?: MemoryTransaction) {
    this.batches = new MemoryBatchStore(parts.database, transaction);
    this.#parts = parts;
    this.#database = parts.database;
    this.#clock = parts.creationClock;
    this.#isInHandlerTransaction = transaction !== undefined;
  }

  /** The store for transactional steps, where a cancel request refuses a checkpoint. */
  inHandlerTransaction(transaction: MemoryTransaction): StepStore {
    return new MemoryStepStore(this.#parts, transaction);
  }

  async history(key: JobKey, name?: string): Promise<StoredStep[]> {
    const { steps } = this.#database;
    return name === undefined ? steps.of(key) : [steps.get(key, name) ?? []].flat();
  }

  historyIfReadable(key: JobKey, name?: string): Promise<StoredStep[]> {
    return this.history(key, name);
  }

  async checkpoint(
    attempt: AttemptRef,
    step: Checkpoint,
    from: Checkpoint['state'] = 'open',
    after: readonly Checkpoint[] = [],
  ): Promise<CheckpointAnswer> {
    const job = this.#ownedBy(attempt);
    const stored = this.#database.steps.get(attempt, step.name);
    if (job === undefined || (this.#isInHandlerTransaction && job.cancelRequestedAt !== null)) {
      return false;
    }
    if (!after.every(each => isStillStored(each, this.#database.steps.get(attempt, each.name)))) {
      return false;
    }

    const written = job.cancelRequestedAt === null || 'cancel_requested';
    const isRepeated = stored?.kind === step.kind && stored.state === step.state && stored.value === step.value;
    if (stored !== undefined && stored.state !== from && (this.#isInHandlerTransaction || !isRepeated)) {
      return false;
    }

    this.#database.atomically(() => this.#put(job, step));
    return written;
  }

  nextTime(): Micros {
    return this.#clock.next();
  }

  async renew(attempt: AttemptRef, retryUntil: Micros | null): Promise<void> {
    this.#update(attempt, job => ({
      attemptLimit: job.attemptCount + job.maxAttempts - 1,
      failureCount: 0,
      retryUntil,
    }));
  }

  async arm(attempt: AttemptRef, deadline: Micros): Promise<void> {
    this.#update(attempt, () => ({ nextRunAt: deadline }));
  }

  async signal(key: JobKey, signal: Signal): Promise<SignalOutcome> {
    const { name, value, actor } = signal;
    const { jobs, steps } = this.#database;
    const wait = steps.get(key, name);
    const refusal =
      signalRefusal(jobs.get(key), wait, signal) ??
      exceededLimit(usageOf(steps.of(key).filter(step => !isCancelRow(step))), value, wait !== undefined);
    if (refusal !== null) {
      return refusal;
    }

    this.#database.atomically(() => {
      const deadline = wait?.deadline ?? null;
      this.#put(key, {
        name,
        kind: 'signal',
        state: 'sent',
        value,
        deadline,
        total: flagsOfSent(signal, jobs.get(key)!.version, wait),
        batchId: null,
      });
      this.#database.audit.note({ actor }, signalNote(key, name), this.#clock.now());
      if (wait !== undefined) {
        wakeJob(this.#database, key, this.#clock.now());
      }
    });
    return 'sent';
  }

  async rounds(key: JobKey, name: string): Promise<StoredRounds> {
    const { jobs, steps } = this.#database;
    let lastClosed = 1;
    for (let stride = 1024; stride > 0; stride >>= 1) {
      if (isClosedRound(steps.get(key, roundName(name, lastClosed + stride)))) lastClosed += stride;
    }

    const first = firstRoundNames(name).flatMap(each => steps.get(key, each) ?? []);
    return { version: jobs.get(key)?.version ?? null, first, lastClosed };
  }

  #ownedBy(attempt: AttemptRef): StoredJob | undefined {
    const job = this.#database.jobs.get(attempt);
    return job !== undefined && isOwner(job, attempt) ? job : undefined;
  }

  #update(attempt: AttemptRef, changesOf: (job: StoredJob) => Partial<StoredJob>): void {
    const job = this.#ownedBy(attempt);
    if (job !== undefined) {
      this.#database.atomically(() => this.#database.jobs.update(job, changesOf(job)));
    }
  }

  #put(job: JobKey, { name, kind, state, value, deadline, total, batchId, isFailure, startedAt }: Checkpoint): void {
    const { steps } = this.#database;
    const updatedAt = this.#clock.next();
    const createdAt = steps.get(job, name)?.createdAt ?? startedAt ?? updatedAt;

    steps.put(job, {
      name,
      kind,
      state,
      value,
      deadline,
      total,
      batchId,
      createdAt,
      updatedAt,
      ...(isFailure && { isFailure }),
    });
  }
}

function usageOf(steps: readonly StoredStep[]): StepUsage {
  const unread = steps.filter(({ state }) => state === 'sent');
  const bytesOf = (some: readonly StoredStep[]) => some.reduce((sum, { value }) => sum + byteLength(value ?? ''), 0);

  return {
    steps: steps.filter(wasAwaited).length,
    unreadSignals: unread.length,
    unreadBytes: bytesOf(unread),
    bytes: bytesOf(steps),
  };
}

class MemoryBatchStore implements BatchStore {
  readonly #database: MemoryDatabase;
  readonly #transaction: MemoryTransaction | undefined;

  constructor(database: MemoryDatabase, transaction: MemoryTransaction | undefined) {
    this.#database = database;
    this.#transaction = transaction;
  }

  async addMembers(scope: string, batchId: string, ids: readonly string[]): Promise<number> {
    const database = this.#database;
    const add = () => ids.filter(id => database.members.add(batchId, { scope, id })).length;
    if (this.#transaction === undefined) return database.atomically(add);

    this.#transaction.add({ database, jobs: [], apply: () => database.atomically(add) });
    return database.tentatively(add);
  }

  async findUnkept(scope: string, ids: readonly string[]): Promise<string | undefined> {
    return ids.find(id => {
      const job = this.#job(scope, id);
      return job === undefined || job.keep === 'nothing';
    });
  }

  async count(scope: string, { batchId, total }: Pick<Checkpoint, 'batchId' | 'total'>): Promise<BatchCounts> {
    const { jobs, members } = this.#database;
    const ids = batchId === null ? [] : members.of(scope, batchId);

    return batchCountsOf(
      total,
      ids.map(id => [jobs.get({ scope, id })?.state ?? 'cancelled', 1]),
    );
  }

  async ownersAmong(scope: string, ids: readonly string[]): Promise<string[]> {
    return ids.filter(id => this.#database.steps.of({ scope, id }).some(({ kind }) => kind === 'batch'));
  }

  async *releasedMembers({ scope, id: ownerId }: JobKey): AsyncGenerator<Member[]> {
    const database = this.#database;
    const isWanted = (member: StoredJob) => {
      return database.ownersOf(member).some(owner => owner.finishedAt === null && owner.cancelRequestedAt === null);
    };
    const isOlder = (member: StoredJob) =>
      database.members.batchesOf(member).every(id => predatesBatch(member.createdAt, id));

    for (const { batchId } of database.steps.of({ scope, id: ownerId }).filter(({ kind }) => kind === 'batch')) {
      const jobs = database.members.of(scope, batchId!).flatMap(id => database.jobs.get({ scope, id }) ?? []);
      yield jobs
        .filter(job => !isWanted(job) && !isOlder(job))
        .map(job => ({ id: job.id, status: memberStatusOf(job) }));
    }
  }

  /** A crash loses all jobs, so no cancel is left to finish. */
  async markedOwners(): Promise<JobKey[]> {
    return [];
  }

  async unmarkOwner(): Promise<void> {}

  async recordCancel(owner: JobKey): Promise<void> {
    const batch = this.#database.steps.of(owner).find(({ kind }) => kind === 'batch');
    if (batch !== undefined) this.#database.steps.put(owner, { ...batch, ...cancelRow(cancelRows.cancelled, null) });
  }

  async ownersOf(scope: string, id: string): Promise<string[]> {
    const { members, steps } = this.#database;
    const batches = members.batchesOf({ scope, id }).map(batchId => steps.ofBatch(batchId));

    return batches.flatMap(batch => (batch?.step.state === 'open' ? batch.job.id : []));
  }

  async pendingJob(scope: string, id: string): Promise<PendingJob | null> {
    const job = this.#job(scope, id);
    if (job === undefined || endedMemberStates.includes(job.state)) {
      return null;
    }

    return {
      limitKey: isRealKey(job.limitKey) ? job.limitKey : null,
      parents: job.state === 'awaiting' ? job.after : [],
    };
  }

  async hasPendingMember(scope: string, batchId: string): Promise<boolean> {
    return this.#database.members.hasPending(scope, batchId);
  }

  #job(scope: string, id: string): StoredJob | undefined {
    const staged = () => this.#transaction?.jobsIn(this.#database).find(job => job.scope === scope && job.id === id);
    return this.#database.jobs.get({ scope, id }) ?? staged();
  }
}

function memberStatusOf({ state, cancelRequestedAt }: StoredJob): Member['status'] {
  if (cancelRequestedAt === null) return state === 'succeeded' ? 'ended' : 'uncancelled';
  return state === 'running' ? 'stopping' : 'ended';
}
