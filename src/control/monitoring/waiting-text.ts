import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { Hindrances, NotServed, WaitingReason } from './waiting-reason.ts';
import type { KeyReason } from '../limits/key-reason.ts';
import type { AwaitedStep } from '../steps/awaited-step.ts';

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
      return stateText(job);
    case 'parents':
      return found.parents.some(({ state }) => state === 'interrupted')
        ? `It is waiting for ${namesOf(found.parents)}. Resolve the interrupted ones with \`markSucceeded()\` or \`resurrect()\`.`
        : `It is waiting for ${namesOf(found.parents)}, and starts when all of them have succeeded.`;
    case 'dedupe':
      return `The job "${found.holderId}" has the same \`dedupe\` key. This one is queued when that job has finished.`;
    case 'due_later':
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
          ? "Resolve that job with `resurrect()`, `markSucceeded()` or `purge()`; it can't be cancelled."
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

function stateText({ state, failureReason, attemptCount, attemptLimit, cancelRequestedAt }: JobSnapshot): string {
  switch (state) {
    case 'running':
      return !cancelRequestedAt
        ? `It is running, in attempt ${attemptCount} of ${attemptLimit}.`
        : `It was cancelled at ${cancelRequestedAt.toISOString()}, but its handler hasn't ended. It stays running until the ` +
            'handler reacts to `job.signal`, its `timeout` expires, or its executor stops.';
    case 'failed':
      return `It failed permanently (${failureReason}), in attempt ${attemptCount} of ${attemptLimit}. To run it again, call \`resurrect()\`.`;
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
