import { microsOf, type Clock } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { BoundedCount } from '../../core/contracts/job-queries.ts';
import type { LaneName } from '../../core/contracts/limits.ts';
import type { Store } from '../../core/contracts/store.ts';
import { awaitedMembersNote } from '../../core/internal-api/awaited-members.ts';
import { awaitsKey, dedupeKeyOf } from '../../core/job/dedupe.ts';
import { expiryPrefix, expiryReason } from '../../core/job/expiry.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { unknownWorkflowNote } from '../../core/job/step-failures.ts';
import { KeyReader, keyReason, type KeyReason } from '../limits/key-reader.ts';
import { cancelJobIdOf, suspensionOf, type AwaitedStep } from '../steps.ts';
import type { ControlStores } from '../with-stores.ts';
import {
  blockingReason,
  executorsFor,
  lanesAheadOf,
  queuePositionReason,
  type Hindrances,
  type NotServed,
  type WaitingReason,
} from './waiting-reason.ts';

/** Why a job isn't running, and what to do about it. */
export type WhyWaiting = WaitingReason & {
  /** A human-readable explanation; the wording may change between versions. */
  readonly text: string;
};

type Stores = Pick<ControlStores, 'jobs' | 'queues' | 'limits'>;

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
    const isUnknown = job.progressMessage?.startsWith(unknownWorkflowNote);
    return {
      ...obstacle,
      ...(await suspensionOf(stores, job, now)),
      ...(isUnknown && { problem: 'workflow_unknown' }),
    };
  }
  if (obstacle?.reason === 'not_waiting') {
    const cancelJobId = await cancelJobIdOf(stores, job);
    return { ...obstacle, ...(cancelJobId !== undefined && { cancelJobId }) };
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

async function holderIdOf(jobs: Store, awaiting: JobSnapshot): Promise<string | undefined> {
  const ofKey = await jobs.listByKey(dedupeKeyOf(awaiting));
  return ofKey.find(job => job.id !== awaiting.id && !awaitsKey(job))?.id;
}

async function runningIn(jobs: Store, queue: string, maxRunning: number): Promise<number> {
  const { count } = await jobs.countUpTo({ states: ['running'], queues: [queue] }, Math.max(maxRunning, maxCount));
  return count;
}

/** Explains in a few sentences why a job isn't running, and what to do about it. */
export function waitingText(found: WaitingReason, key: JobKey, job: JobSnapshot | null): string {
  if (job === null) {
    return (
      `There is no job "${key.id}" in the scope "${key.scope}". Check the id and the scope. Its transaction may also be ` +
      'uncommitted or rolled back, or the job may have been deleted after its retention period.'
    );
  }

  const hindrances = hindranceTexts(found as Hindrances);
  if (hindrances.length > 0) {
    return ['It is due.', ...hindrances].join(' ');
  }

  switch (found.reason) {
    case 'not_found':
    case 'not_waiting':
      return 'cancelJobId' in found
        ? `It was cancelled, and its \`onCancel\` job "${found.cancelJobId}" undoes its steps. To run it again, enqueue a new job.`
        : stateText(job);
    case 'parents':
      return found.parents.some(({ state }) => state === 'interrupted')
        ? `It is waiting for ${namesOf(found.parents)}. Resolve the interrupted ones with \`markSucceeded()\` or \`resurrect()\`.`
        : `It is waiting for ${namesOf(found.parents)}, and starts when all of them have succeeded.`;
    case 'dedupe':
      return `The job "${found.holderId}" has the same \`dedupe\` key. This one is queued when that job has finished.`;
    case 'due_later':
      if (found.problem === 'payload_refused') {
        return (
          'The deployed schema refuses its payload. Deploy a release that accepts it, or repair or cancel the job. ' +
          `It is tried again at ${found.dueAt.toISOString()}.`
        );
      }
      if (found.problem !== undefined) {
        return (
          "Its stored steps or signals don't fit the deployed code (workflow_unknown). Deploy a release that knows this " +
          `workflow, or cancel the job. It is tried again at ${found.dueAt.toISOString()}.`
        );
      }
      if (job.progressMessage === awaitedMembersNote) {
        return (
          'It is an `onCancel` job, and waits for the cancelled batch members of its workflow to end, for up to five minutes. ' +
          `To list them, use the filter \`batchOf\`. It checks again at ${found.dueAt.toISOString()}.`
        );
      }
      if (found.retriedStep !== undefined) {
        return `Its step "${found.retriedStep}" has failed, and is retried at ${found.dueAt.toISOString()}.`;
      }
      return found.step
        ? stepText(found.step)
        : `It is due at ${found.dueAt.toISOString()}. To start it now, call \`runNow()\`.`;
    case 'waits_for_retry':
      return (
        `Its last attempt didn't succeed (${found.failureReason}), and the next one is due at ${found.dueAt.toISOString()}. ` +
        'To start it now, call `runNow()`.'
      );
    case 'queue_paused': {
      const by = found.changedBy === null ? '' : ` by ${found.changedBy}`;
      return (
        `The queue "${found.queue}" is paused; it was last changed${by} at ${found.changedAt.toISOString()}. ` +
        'To resume it, call `jobs.queues.resume()`.'
      );
    }
    case 'not_served':
      return notServedText(found, job);
    case 'key_paused':
    case 'key_ordered':
    case 'key_concurrency':
    case 'key_rate':
      return keyText(found, job);
    case 'cap_reached':
      return (
        `The queue "${found.queue}" has reached its concurrency limit of ${numberOf(found.maxRunning)} (${numberOf(found.running)} running). ` +
        'Wait for a job to finish, or raise the limit with `jobs.queues.limit()`.'
      );
    case 'others_first':
      return (
        `${found.isMore ? 'More than ' : ''}${numberOf(found.count)} due ${found.count === 1 ? 'job is' : 'jobs are'} ahead ` +
        `of it${job.limitKey === undefined ? '' : ', and its key takes turns with the others'}. Wait for them, or run more executors.`
      );
    case 'executors_busy':
      return (
        `It is next${job.limitKey === undefined ? '' : ' when its key has its turn'}, but the executors that handle it (${found.executors}) have no free slot ` +
        `(${numberOf(found.running)} running). Wait for a job to finish, or run more executors.`
      );
    case 'about_to_start':
      return (
        'Nothing is blocking it: an executor will start it on its next poll. If it is still waiting in a minute, check that the ' +
        "executor's process is running, and read its log."
      );
  }
}

function stepText({ name, kind, deadline }: AwaitedStep): string {
  const until = deadline.toISOString();

  switch (kind) {
    case 'sleep':
      return `It is sleeping in the step "${name}" until ${until}. \`runNow()\` doesn't shorten a sleep.`;
    case 'signal':
      return `It is waiting for the signal "${name}", until ${until} at the latest. To send it, call \`signal()\`.`;
    case 'batch':
      return (
        `It is waiting for the members of the batch "${name}", until ${until} at the latest. ` +
        'To count them, call `steps()`; to list them, use the filter `batchOf`.'
      );
  }
}

function keyText(found: KeyReason, job: JobSnapshot): string {
  const key = `The key "${found.key}"`;

  switch (found.reason) {
    case 'key_paused': {
      const by = found.changedBy === null ? '' : ` by ${found.changedBy}`;
      return `${key} is paused; it was last changed${by} at ${found.changedAt.toISOString()}. To resume it, call \`jobs.limits.resume()\`.`;
    }
    case 'key_ordered': {
      const { scope, id, state } = found.holder;
      const holder = `"${id}" (${state})${scope === job.scope ? '' : ` of the scope "${scope}"`}`;
      const advice =
        state === 'interrupted'
          ? 'Retry that job with `resurrect()`, or skip it with `cancel()`.'
          : 'This one starts when all earlier jobs of the key have finished.';
      return `${key} is ordered, and the earlier job ${holder} holds it. ${advice}`;
    }
    case 'key_concurrency':
      return (
        `${key} has reached its concurrency limit of ${numberOf(found.concurrency)} (${numberOf(found.running)} running). ` +
        'Wait for a job to finish, or raise the limit with `jobs.limits.set()`.'
      );
    case 'key_rate':
      return (
        `${key} has reached its rate limit of ${numberOf(found.rate.max)} per ${numberOf(found.rate.perMs / 1000)} s. ` +
        `Its next job can start at ${found.nextStartAt.toISOString()}. To raise the limit, call \`jobs.limits.set()\`.`
      );
  }
}

function hindranceTexts({ problems = [], isCrashSuspect }: Hindrances): string[] {
  const suspect =
    'Its process died during its previous attempt. Each process runs such jobs one at a time, so that a job that kills its ' +
    "process doesn't use up the attempts of the others.";

  return [
    ...(isCrashSuspect ? [suspect] : []),
    ...problems.map(({ message }) => `An executor that handles it reports: ${message}`),
  ];
}

function stateText({
  state,
  failureReason,
  lastErrorMessage,
  attemptCount,
  attemptLimit,
  maxAttempts,
  cancelRequestedAt,
}: JobSnapshot): string {
  // Waits and resurrections refund attempts by raising the limit.
  const attempt = `attempt ${attemptCount - (attemptLimit - maxAttempts)} of ${maxAttempts}`;

  switch (state) {
    case 'running':
      return !cancelRequestedAt
        ? `It is running, in ${attempt}.`
        : `It was cancelled at ${cancelRequestedAt.toISOString()}, but its handler hasn't ended. It stays running until the ` +
            'handler reacts to `job.signal`, its `timeout` expires, or its executor stops.';
    case 'failed':
      return failureReason === expiryReason && lastErrorMessage?.startsWith(expiryPrefix)
        ? "It expired, because it didn't start within `expiresAfter` of its due time. To run it anyway, call `retry()`."
        : `It failed permanently (${failureReason}), in ${attempt}. To run it again, call \`resurrect()\`.`;
    case 'cancelled':
      return `It was cancelled (${failureReason}). To run it again, call \`retry()\`.`;
    case 'interrupted':
      return `It was interrupted (${failureReason}). If its work was done, call \`markSucceeded()\`, otherwise \`${attemptCount < attemptLimit ? 'retry' : 'resurrect'}()\`.`;
    case 'succeeded':
      return 'It has succeeded.';
    case 'awaiting':
    case 'queued':
      return 'It is waiting.';
  }
}

function notServedText({ missing, lapsed }: NotServed, { queue, name, version }: JobSnapshot): string {
  const handler = `a handler for "${name}" (version ${version})`;
  const what = {
    executor: 'No executor is active. Start one that has ' + handler + '.',
    definition: `No active executor has ${handler}. Add it to the \`handlers\` of an executor.`,
    queue: `No active executor takes jobs from the queue "${queue}". Add it to the \`queues\` of an executor.`,
    both: `No active executor has ${handler} and also takes jobs from the queue "${queue}".`,
  }[missing];
  const [first] = lapsed;

  return first === undefined
    ? what
    : `${what} "${first.name}" on ${first.host} handled such jobs until its lease expired: check whether its process is still running.`;
}

/** Lists the first three parents, and counts the rest. */
function namesOf(parents: ReadonlyArray<{ readonly id: string; readonly state: string | null }>): string {
  const named = parents.slice(0, 3).map(({ id, state }) => `"${id}" (${state ?? 'deleted'})`);
  return parents.length > named.length
    ? `${named.join(', ')} and ${parents.length - named.length} others`
    : named.join(', ');
}

function numberOf(count: number): string {
  return count.toLocaleString('en');
}
