import { randomUUID } from 'node:crypto';
import type { Clock } from '../../../src/core/basics/clock.ts';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { ArmedSnooze, StepStore, StoresSteps } from '../../../src/core/contracts/step-store.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import type { BatchCounts, Checkpoint } from '../../../src/core/job/steps.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { ended, refOf, succeeded } from '../../adapter/store/given.ts';
import { addJobs, insert } from '../../project/plans/rows.ts';
import { anExecutor, aSubmission, buildReport, type SubmissionGiven } from '../../support/builders.ts';
import type { TestOrm } from '../../support/orm.ts';

const day = 86_400_000_000;

/** An executor's side of the store. Nothing polls or sweeps, so only a wake-up can make a waiting owner due. */
export class BatchQueue {
  readonly jobs: Jobs;
  readonly executorId = randomUUID();
  readonly #clock: Clock;
  readonly #scope: string;
  readonly #batches = new Map<string, Checkpoint>();

  private constructor(jobs: Jobs, clock: Clock, scope: string) {
    this.jobs = jobs;
    this.#clock = clock;
    this.#scope = scope;
  }

  static async on({ jobs, clock }: { readonly jobs: Jobs; readonly clock: Clock }, scope = ''): Promise<BatchQueue> {
    const queue = new BatchQueue(jobs, clock, scope);
    await jobs.store.register(anExecutor({ id: queue.executorId }));

    return queue;
  }

  get store(): Jobs['store'] {
    return this.jobs.store;
  }

  get steps(): StepStore {
    return (this.store as unknown as StoresSteps).steps;
  }

  key(id: string): JobKey {
    return { scope: this.#scope, id };
  }

  async submit(ids: readonly string[], given: SubmissionGiven = {}): Promise<void> {
    await this.jobs.submit(ids.map(id => aSubmission({ id, scope: this.#scope, ...given })));
  }

  async start(id: string): Promise<Attempt> {
    const attempt = await this.store.tryStart(this.key(id), this.executorId);
    if (attempt === null) throw new Error(`${id} could not be started`);

    return attempt;
  }

  async end(id: string, outcome: 'succeeded' | 'failed' | 'interrupted' = 'succeeded'): Promise<void> {
    const attempt = await this.start(id);
    await this.store.settle([outcome === 'succeeded' ? succeeded(attempt) : ended(attempt, outcome)]);
  }

  /** Submits the members and an owner, which suspends until they have ended. */
  async waitingFor(ids: readonly string[], owner = 'owner'): Promise<void> {
    await this.submit(ids);
    await this.suspend(await this.ownerOf(ids, owner));
  }

  /** Starts a new job, and makes these jobs its batch. */
  async ownerOf(ids: readonly string[], owner = 'owner'): Promise<Attempt> {
    await this.submit([owner], { definition: buildReport });
    const attempt = await this.start(owner);
    await this.addBatch(attempt, 'members', ids);

    return attempt;
  }

  async addBatch(owner: Attempt, name: string, ids: readonly string[]): Promise<void> {
    const batchId = `batch ${randomUUID()}`;
    const total = await this.steps.batches.addMembers(this.#scope, batchId, ids);
    const batch = { name, kind: 'batch', state: 'open', value: null, deadline: null, total, batchId } as const;

    await this.steps.checkpoint(owner, batch);
    this.#batches.set(owner.id, batch);
  }

  async suspend(owner: Attempt): Promise<void> {
    await this.arm(owner);
    await this.snooze(owner);
  }

  /** Begins the wait for the owner's latest batch. */
  async arm(owner: Attempt): Promise<void> {
    const deadline = this.#clock.now() + day;
    await this.steps.checkpoint(owner, { ...this.#batches.get(owner.id)!, deadline });
    await this.steps.arm(owner, deadline);
  }

  async snooze(owner: Attempt): Promise<void> {
    const nextRunAt = this.#clock.now() + day;
    const snooze: ArmedSnooze = { ...refOf(owner), progress: null, outcome: 'snoozed', nextRunAt, keepsDueTime: true };
    await this.store.settle([snooze]);
  }

  async endWait(owner: Attempt): Promise<void> {
    await this.steps.checkpoint(owner, { ...this.#batches.get(owner.id)!, state: 'done', value: '{}' });
  }

  hasPendingMember(owner = 'owner'): Promise<boolean> {
    return this.steps.batches.hasPendingMember(this.#scope, this.#batches.get(owner)!.batchId!);
  }

  counts(owner = 'owner'): Promise<BatchCounts> {
    return this.steps.batches.count(this.#scope, this.#batches.get(owner)!);
  }

  async isDue(owner = 'owner'): Promise<boolean> {
    const job = await this.store.get(this.key(owner));
    return job!.state === 'queued' && job!.nextRunAt.getTime() * 1000 <= this.#clock.now();
  }

  /** Deletes all finished jobs that retention doesn't spare. @returns how many */
  async prune(): Promise<number> {
    const all = Number.MAX_SAFE_INTEGER;
    const finishedBefore = { succeeded: all, failed: all, cancelled: all, interrupted: all };

    return (await this.store.prune({ finishedBefore, executorsBefore: 0, limit: 1000 })).jobs;
  }
}

/** Owners that wait for a batch without pending members, each with one that has been purged. */
export async function addAwaitedBatches(orm: TestOrm, count: number, deadline: number): Promise<void> {
  const batch = { scope_hash: `'${scopeHash('')}'`, id: `'batch ' || i` };

  await addJobs(orm, 'waiting', count, { created_at: 'i', next_run_at: deadline });
  await insert(orm, 'durable_job_step', count, {
    ...{ scope_hash: batch.scope_hash, job_id: `'waiting-' || i`, job_created_at: 'i', name: `'members'` },
    ...{ kind: `'batch'`, state: `'open'`, deadline, total: 1, batch_id: batch.id, created_at: 1, updated_at: 1 },
  });
  await insert(orm, 'durable_job_dependency', count, {
    ...{ scope_hash: batch.scope_hash, job_id: batch.id, parent_id: `'purged-' || i` },
  });
}

/** Ids that sort alike in every collation. */
export function numbered(count: number, prefix = 'm'): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${String(index).padStart(6, '0')}`);
}
