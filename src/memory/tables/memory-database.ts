import type { Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { consoleLogger, type Logger } from '../../core/basics/logger.ts';
import type { PeriodCounts } from '../../core/contracts/statistics-queries.ts';
import type { ResolvedJob } from '../../core/events/event-stream.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { holdingStates, type JobState } from '../../core/job/states.ts';
import { NotificationChannel } from '../../core/rules/notification-channel.ts';
import { AuditLog } from './audit-log.ts';
import { JobTable } from './job-table.ts';
import { attemptKeyOf, Journal, Table } from './table.ts';
import { MemberTable, StepTable } from './step-tables.ts';
import type {
  StoredAttempt,
  StoredExecutor,
  StoredJob,
  StoredKey,
  StoredLimitKey,
  StoredRecurringJob,
} from './rows.ts';

export interface StoredQueue {
  readonly name: string;
  readonly isPaused: boolean;
  readonly maxRunning: number | null;
  readonly changedBy: string | null;
  readonly updatedAt: Micros;
}

/**
 * The tables behind the memory stores. Several stores can share one instance. All data is lost when the process ends.
 */
export class MemoryDatabase {
  readonly #journal = new Journal();
  #isSomethingQueued = false;
  #isCapacityFreed = false;
  #resolved: ResolvedJob[] = [];

  readonly jobs: JobTable = new JobTable(this.#journal, (before, after) => {
    this.#isSomethingQueued ||= after?.state === 'queued';
    this.#isCapacityFreed ||= before !== undefined && this.#freesCapacity(before, after?.state);
    const job = after ?? before;
    if (job !== undefined) {
      this.members.reindex(job);
    }
  });
  /** @internal */
  readonly steps = new StepTable(this.#journal);
  /** @internal The members of batches. */
  readonly members = new MemberTable(this.#journal, key => this.jobs.get(key)?.state);
  /** @internal */
  readonly starts = new KeyStarts();
  /** Keyed by attempt number, scope and job id (`attemptKeyOf`). */
  readonly attempts = new Table<StoredAttempt>(this.#journal, (before, after) => this.starts.index(before, after));
  /** Keyed by executor id. */
  readonly executors = new Table<StoredExecutor>(this.#journal);
  /** Keyed by queue name. A queue without an entry isn't paused and has no concurrency limit. */
  readonly queues = new Table<StoredQueue>(this.#journal);
  /** @internal Keyed by limit key. A key without an entry isn't paused and has the limits of its definition. */
  readonly limitKeys = new Table<StoredLimitKey>(this.#journal);
  /** The recurring jobs, keyed by scope and id (`keyOf`). */
  readonly recurring = new Table<StoredRecurringJob>(this.#journal);
  /** The idempotency keys of `job.once()`, by the hash of scope and key. */
  readonly keys = new Table<StoredKey>(this.#journal);
  /** Attempt statistics, keyed by the start of their five-minute period and the executor id. */
  readonly statistics = new Table<PeriodCounts>(this.#journal);
  readonly audit = new AuditLog(this.#journal);
  /** @internal The open transactions that have staged jobs. */
  readonly transactions = new Set<{ jobsIn(database: MemoryDatabase): StoredJob[] }>();
  readonly hints: NotificationChannel;
  /**
   * Called after each `atomically()` with the awaiting jobs that it queued or cancelled, and the jobs that it merged
   * into others.
   */
  onResolved: (jobs: readonly ResolvedJob[]) => void = () => {};

  /**
   * @param logger logs the errors thrown by listeners of `hints`, the notifications that wake executors.
   * @default the console
   */
  constructor(logger: Logger = consoleLogger) {
    this.hints = new NotificationChannel(logger);
  }

  /** Runs `work` atomically: either all its writes apply and executors are notified, or it throws and none applies. */
  atomically<T>(work: () => T): T {
    this.#isSomethingQueued = false;
    this.#isCapacityFreed = false;
    this.#resolved = [];
    const result = this.#journal.atomically(work);

    const resolved = this.#resolved;
    const isCapacityFreed = this.#isCapacityFreed;
    if (this.#isSomethingQueued) {
      this.hints.send({ kind: 'due' });
    }
    if (isCapacityFreed) {
      this.hints.send({ kind: 'room' });
    }
    this.onResolved(resolved);
    return result;
  }

  /** @internal Runs `work` and undoes its writes, without notifying anyone. */
  tentatively<T>(work: () => T): T {
    return this.#journal.tentatively(work);
  }

  #freesCapacity({ state, queue, limitKey }: StoredJob, next: JobState | undefined): boolean {
    if (state === 'running' && next !== 'running') {
      return isRealKey(limitKey) || this.#hasConcurrencyLimit(queue);
    }

    return isRealKey(limitKey) && holdingStates.includes(state) && !holdingStates.includes(next!);
  }

  #hasConcurrencyLimit(queue: string): boolean {
    return (this.queues.get(queue)?.maxRunning ?? null) !== null;
  }

  /** Records a job for `onResolved`. Call it inside `atomically()`. */
  noteResolved({ scope, id, name, version, queue }: StoredJob, state: 'queued' | 'cancelled'): void {
    this.#resolved.push({ scope, id, name, version, queue, state });
  }

  /** @internal Records the jobs that a merge deleted or queued for `onResolved`. Call it inside `atomically()`. */
  noteMerged(jobs: readonly ResolvedJob[]): void {
    jobs.forEach(job => this.#resolved.push(job));
  }

  /** Deletes one attempt directly, bypassing the stores, like a manual SQL `delete`. */
  deleteAttempt(attempt: JobKey & { readonly attempt: number }): void {
    this.attempts.delete(attemptKeyOf(attempt));
  }

  /** @internal The jobs whose batches have this member. */
  ownersOf(member: StoredJob): StoredJob[] {
    const batches = this.members.batchesOf(member).flatMap(batchId => this.steps.ofBatch(batchId) ?? []);
    return batches.map(batch => this.jobs.get(batch.job)!);
  }

  /** Deletes a job with its attempts, steps and batches. Jobs that depend on it are kept, and still reference it. */
  deleteJob({ scope, id }: JobKey): void {
    for (let attempt = this.jobs.get({ scope, id })?.attemptCount ?? 0; attempt > 0; attempt--) {
      this.deleteAttempt({ scope, id, attempt });
    }
    for (const { name, batchId } of this.steps.of({ scope, id })) {
      if (batchId !== null) {
        this.members.of(scope, batchId).forEach(member => this.members.delete(batchId, { scope, id: member }));
      }
      this.steps.delete({ scope, id }, name);
    }
    this.jobs.delete({ scope, id });
  }
}

/** An index of the attempts table: the start times of each limit key. */
class KeyStarts {
  readonly #byKey = new Map<string, Map<string, Micros>>();

  of(limitKey: string): Micros[] {
    return [...(this.#byKey.get(limitKey)?.values() ?? [])];
  }

  index(before: StoredAttempt | undefined, after: StoredAttempt | undefined): void {
    if (before?.limitKey !== undefined) {
      const starts = this.#byKey.get(before.limitKey)!;
      starts.delete(before.token);
      if (starts.size === 0) {
        this.#byKey.delete(before.limitKey);
      }
    }

    if (after?.limitKey !== undefined) {
      const starts = this.#byKey.get(after.limitKey) ?? new Map<string, Micros>();
      this.#byKey.set(after.limitKey, starts.set(after.token, after.startedAt));
    }
  }
}
