import { isDeepStrictEqual } from 'node:util';
import { isCancellation } from '../../../src/core/job/cancel-job.ts';
import { ratePeriodMs } from './job-types.ts';
import type { Entry, Ledger } from './ledger.ts';

interface Context {
  readonly ledger: Ledger;
  readonly now: Date;
  /** The scope that the latest operation was for, if it had one. */
  readonly scope: string | undefined;
}

/** What holds for each job after every operation. No maintenance runs, so that none can make up for a lost wake-up. */
const invariants: Record<string, (entry: Entry, context: Context) => boolean> = {
  'a job is stored until a rule deletes it': ({ job, deletedBy }) => (job === null) === (deletedBy !== null),

  'success is final': ({ before, state }) => before?.state !== 'succeeded' || state === 'succeeded',

  'a cancel request wins': ({ before, state }) =>
    before?.state !== 'running' || before.cancelRequestedAt === null || ['running', 'cancelled'].includes(state),

  'other scopes are unchanged': ({ key, before, job }, { scope = key.scope }) =>
    key.scope === scope || isDeepStrictEqual(before, job),

  'a step runs once': ({ stepRuns }) => stepRuns <= 1,

  'the limit key follows the payload': ({ job, type, payload }) =>
    job === null || job.limitKey === (type.limit === null ? undefined : `${type.limit}:${payload}`),

  'a child follows its parents': ({ isActive, parents, state }) => {
    const open = parents.filter(({ outcome }) => outcome !== 'succeeded');
    if (!isActive || parents.length === 0) return true;

    return open.every(({ outcome }) => outcome === 'pending') && (state === 'awaiting') === open.length > 0;
  },

  'a dedupe key has one holder, and at most one job behind it': (entry, { ledger }) => {
    const jobs = jobsOfDedupeKey(entry, ledger);
    return jobs.length === 0 || (jobs.length <= 2 && jobs.filter(job => !awaitsKey(job)).length === 1);
  },

  'a merge deletes only a mergeable job that has not started': ({ before, deletedBy }) =>
    deletedBy !== 'merge' || before === null || (before.attemptCount === 0 && before.dedupe?.while === 'waiting'),

  'each failure has one failure job, and each cancel of a begun job one cancel job': (entry, { ledger }) => {
    const hasFailed = entry.before?.state === 'running' && ['failed', 'interrupted'].includes(entry.state);
    const wasCancelled = entry.job !== null && entry.before?.state !== 'cancelled' && entry.isCompensated;
    const inserted = ledger.stored
      .filter(({ isNew, first }) => isNew && first.scope === entry.key.scope && first.failure?.id === entry.key.id)
      .map(({ first, payload }) => [
        isCancellation(first.failure) ? 'cancelled' : first.failure!.state,
        payload,
        first.dedupe,
        first.recurringId,
      ]);

    const expected =
      wasCancelled || (hasFailed && entry.type.onFailure) ? [[entry.state, entry.payload, undefined, null]] : [];
    return isDeepStrictEqual(inserted, expected);
  },

  'a job is due when its signal has come or its batch has ended': (entry, { now }) => {
    const { job, type, members } = entry;
    if (job?.state !== 'queued' || !entry.isSuspended) return true;

    const hasBatchEnded = type.wait === 'batch' && [...members].every(({ outcome }) => outcome !== 'pending');
    return !(hasBatchEnded || entry.signals.length > entry.signalsRead) || job.nextRunAt <= now;
  },

  'an occurrence has one job, which obeys `keep` and `overlap`': (entry, { ledger }) => {
    if (!entry.isNew || entry.first.recurringId === null) return true;

    const { scope, recurringId, notBefore, keep, metadata } = entry.first;
    const others = ledger.all.filter(other => {
      return other !== entry && other.key.scope === scope && other.first?.recurringId === recurringId;
    });
    const isRepeated = notBefore !== null && others.some(({ first }) => isDeepStrictEqual(first.notBefore, notBefore));
    const isKeptAsAsked = keep === undefined || keep === metadata.keep;
    return isKeptAsAsked && !isRepeated && !(metadata.overlap === 'skip' && others.some(job => job.isActive));
  },
};

export function violationsOf(context: Context): string[] {
  return Object.entries(invariants).flatMap(([rule, holds]) => {
    return context.ledger.all.filter(entry => !holds(entry, context)).map(({ alias }) => `${alias}: ${rule}`);
  });
}

export function jobsOfDedupeKey({ job }: Entry, ledger: Ledger): Entry[] {
  return ledger.stored.filter(({ first, isActive }) => {
    const hasKey = job?.dedupe !== undefined && first.dedupe?.key === job.dedupe.key;
    return hasKey && isActive && first.scope === job.scope && first.name === job.name;
  });
}

export function awaitsKey({ job }: Entry): boolean {
  return job?.state === 'awaiting' && job.dedupe?.while === 'waiting';
}

/** Why retention must keep a finished job; null if it must delete it. */
export function reasonToSpare(entry: Entry, ledger: Ledger, now: Date): string | null {
  const [children, owners] = [ledger.childrenOf(entry), ledger.ownersOf(entry)];
  const ageMs = ({ job }: Entry) => now.getTime() - (job!.finishedAt ?? now).getTime();
  const mayRead = (reader: Entry) => reader.state !== 'succeeded' && ageMs(reader) <= 30 * 86_400_000;
  const hasRate = ledger.types.some(({ limit }) => limit === 'metered');

  if (children.some(({ state }) => state === 'awaiting')) return 'an awaited parent';
  if (owners.some(({ isActive }) => isActive)) return 'a member of an active owner';
  if (entry.type.limit === 'ordered' && entry.state === 'interrupted') return 'the holder of an ordered key';
  if (entry.type.limit !== null && hasRate && ageMs(entry) <= ratePeriodMs) return 'a start that a rate counts';
  if (entry.hasResult && children.some(mayRead)) return 'a result for a child';
  if (entry.hasResult && owners.some(mayRead)) return 'a result for an owner that may be retried';

  const isFailure = entry.state === 'failed' || entry.state === 'interrupted';
  const wasOrphaned = ({ job }: Entry) => job?.failureReason === 'cancelled_by_parent';
  const mayReturn = (parent: Entry) => parent.job?.state === 'failed' || wasOrphaned(parent);
  if (isFailure && owners.some(({ state }) => state !== 'succeeded')) return 'a failure that a retried owner counts';
  if (wasOrphaned(entry) && entry.parents.some(mayReturn)) return "a child that its parent's retry brings back";

  return null;
}
