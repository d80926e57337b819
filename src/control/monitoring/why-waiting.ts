import { microsOf, type Clock } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import {
  lanesAheadOf,
  blockingReason,
  executorsFor,
  queuePositionReason,
  type WaitingReason,
} from './waiting-reason.ts';
import { waitingText } from './waiting-text.ts';
import { isMergeable } from '../../core/job/dedupe.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { ControlStores } from '../with-stores.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { BoundedCount } from '../../core/contracts/job-queries.ts';
import type { LaneName } from '../../core/contracts/limits.ts';
import { KeyReader } from '../limits/key-reader.ts';
import { keyReason, type KeyReason } from '../limits/key-reason.ts';
import { awaitedStepOf } from '../steps/awaited-step.ts';

/** Why a job isn't running, and what to do about it. */
export type WhyWaiting = WaitingReason & {
  /** A human-readable explanation; the wording may change between versions. */
  readonly text: string;
};

type Stores = Pick<ControlStores, 'jobs' | 'queues' | 'limits' | 'checkSchema'>;

/** The jobs ahead of a job are counted up to this number, because the exact size of a larger backlog isn't useful. */
const maxCount = 10_000;

export async function whyWaiting(stores: Stores, key: JobKey, clock: Clock): Promise<WhyWaiting> {
  const job = await stores.jobs.get(key);
  const found = await reasonFor(stores, key, job, clock);

  return Object.freeze({ ...found, text: waitingText(found, key, job) });
}

/** Runs only the queries that the job's state requires. Counting the jobs ahead costs most, so it comes last. */
async function reasonFor(stores: Stores, key: JobKey, job: JobSnapshot | null, clock: Clock): Promise<WaitingReason> {
  if (job === null) {
    return { reason: 'not_found' };
  }

  const { jobs, queues, limits } = stores;
  const now = clock.now();
  const isDue = job.state === 'queued' && microsOf(job.nextRunAt) <= now;
  const parents = job.state === 'awaiting' ? await jobs.awaitedParents(key) : [];
  const holderId = awaitsKey(job) ? await holderIdOf(jobs, job) : undefined;
  const allSettings = isDue ? await queues.queueSettings() : [];
  const executors = isDue ? await jobs.executors({ onlyActive: true }) : [];
  const settings = allSettings.find(({ name }) => name === job.queue);
  const running = settings?.maxRunning ? await runningIn(jobs, job.queue, settings.maxRunning) : 0;
  const keys = new KeyReader(limits, isDue ? await limits.definitions() : [], clock);
  const byKey = isDue ? await keyReasonOf(job, keys) : null;

  const obstacle = blockingReason(job, { parents, holderId, settings, running, byKey, executors, now });
  if (obstacle?.reason === 'due_later') {
    const step = await awaitedStepOf(stores, job, now);
    return { ...obstacle, ...(step && { step }) };
  }
  if (obstacle !== null) {
    return obstacle;
  }

  const candidates = executorsFor(job, executors, now);
  return queuePositionReason(
    job,
    await countBefore(stores, job, lanesAheadOf(job, candidates, allSettings), keys),
    candidates,
    candidates.some(({ queueConcurrency }) => queueConcurrency) ? await runningIn(jobs, job.queue, maxCount) : 0,
  );
}

async function keyReasonOf(job: JobSnapshot, keys: KeyReader): Promise<KeyReason | null> {
  if (job.limitKey === undefined) {
    return null;
  }

  const [reading] = await keys.read([{ key: job.limitKey, definition: job }]);
  const reason = keyReason(job, reading!);
  // Executors whose definition has no `limit` ignore the key. Without any executor, a pause is still worth reporting.
  return keys.limitOf(job) === undefined && reason?.reason !== 'key_paused' ? null : reason;
}

/** Of the jobs of definitions with a `limit`, only those of its own key are certain to start before a job. */
async function countBefore(
  { jobs, limits }: Stores,
  job: JobSnapshot,
  isAhead: (lane: LaneName) => boolean,
  keys: KeyReader,
): Promise<BoundedCount> {
  const plain = await jobs.countBefore(job, lane => isAhead(lane) && keys.limitOf(lane) === undefined, maxCount);
  const count = plain.count + (keys.limitOf(job) ? await limits.countBeforeInKey(job, maxCount + 1) : 0);

  return { count: Math.min(count, maxCount), isMore: plain.isMore || count > maxCount };
}

function awaitsKey(job: JobSnapshot): boolean {
  return job.state === 'awaiting' && isMergeable(job);
}

async function holderIdOf(jobs: Store, { scope, id, name, dedupe }: JobSnapshot): Promise<string | undefined> {
  const ofKey = await jobs.listByKey({ scope, name, key: dedupe!.key });
  return ofKey.find(job => job.id !== id && !awaitsKey(job))?.id;
}

async function runningIn(jobs: Store, queue: string, maxRunning: number): Promise<number> {
  const { count } = await jobs.countUpTo({ states: ['running'], queues: [queue] }, Math.max(maxRunning, maxCount));
  return count;
}
