import { firstLine } from '../../../core/input/error-summary.ts';
import { awaitedMembersNote } from '../../../core/internal-api/awaited-members.ts';
import { rejectedSignalNote, unknownWorkflowNote } from '../../../core/job/step-failures.ts';
import type { AttemptSnapshot, JobDetails, JobSnapshot, TimelineEntry } from '../../../index.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { isMasked, masksOf, reducedMask, type JobMask } from './job-mask.ts';
import { asShown, type Shown, type Source } from './reader.ts';

export type ShownJob = Shown<
  JobSnapshot & {
    /** Its texts are missing, although the reader may see them, because the list hasn't read its payloads. */
    readonly isReduced?: true;
  }
>;
export type ShownDetails = Shown<JobDetails>;
export type ShownAttempt = Shown<AttemptSnapshot>;
/** Its texts are masked when they are first read, because a job can have more steps than a page has time for. */
export type ShownStep = Shown<
  TimelineEntry & {
    readonly valueText: string | null;
    /** The length of the stored value, by which a list decides whether to read `valueText`. 0 if that is hidden. */
    readonly valueLength: number;
  }
>;

/** Masks the rows of a list, each by its own payloads. It reads only those of the jobs that have a text. */
export async function shownJobs(source: Source, jobs: readonly JobSnapshot[]): Promise<ShownJob[]> {
  const cache = cacheFor(source);
  const rows = jobs.map(job => {
    const key = hasText(job) ? JSON.stringify(job) : '';
    return { job, key, known: cache.get(key) };
  });
  const unknown = rows.filter(({ key, known }) => key !== '' && known === undefined).map(({ job }) => job);
  const maskFor = await masksOf(source, unknown);

  return rows.map(({ job, key, known }) => {
    const how = maskFor(job);
    const shown = known ?? shownJob(job, how);
    if (key !== '' && !how.isRestricted) cache.set(key, shown);
    if (cache.size > maxCached) cache.delete(cache.keys().next().value!);
    return shown;
  });
}

const maxCached = 1000;
const caches = new WeakMap<object, Map<string, ShownJob>>();

/**
 * An open list refreshes every few seconds, so a masked row is kept until the job's next revision. Only rows of the
 * default rule are, because a `redact` function may depend on the current user.
 */
function cacheFor(source: Source): Map<string, ShownJob> {
  const { redact, mayReadPayloads } = source.reader;
  const owner = redact === 'secrets' && mayReadPayloads ? source.unfiltered() : {};
  caches.set(owner, caches.get(owner) ?? new Map<string, ShownJob>());

  return caches.get(owner)!;
}

function hasText(job: JobSnapshot): boolean {
  const { lastError, progressMessage, resultRef, cancelReason, uniqueKey, dedupe, limitKey, subject } = job;
  const texts = [lastError, progressMessage, resultRef, cancelReason, uniqueKey, dedupe, limitKey, subject];

  return texts.some(Boolean) || Object.keys(job.metadata).length > 0;
}

/** Lists every field, so that a new one is shown only after somebody has decided how. */
export function shownJob(job: JobSnapshot, how: JobMask): ShownJob {
  const { dedupe, limitKey, subject } = job;
  const lastError = job.lastError && how.error(job.lastError);

  return asShown({
    scope: job.scope,
    id: job.id,
    idempotencyKey: job.idempotencyKey,
    name: job.name,
    version: job.version,
    queue: job.queue,
    priority: job.priority,
    state: job.state,
    onInterrupt: job.onInterrupt,
    attemptCount: job.attemptCount,
    failureCount: job.failureCount,
    maxAttempts: job.maxAttempts,
    attemptLimit: job.attemptLimit,
    progress: job.progress,
    progressMessage: shownProgress(job.progressMessage, how),
    resultRef: job.resultRef && how.text(job.resultRef),
    failureReason: job.failureReason,
    lastError,
    lastErrorMessage: lastError && firstLine(lastError),
    cancelRequestedAt: job.cancelRequestedAt,
    cancelReason: how.isRestricted ? null : job.cancelReason && how.text(job.cancelReason),
    uniqueKey: job.uniqueKey && how.text(job.uniqueKey),
    ...(dedupe !== undefined && { dedupe: { ...dedupe, key: how.text(dedupe.key) } }),
    ...(limitKey !== undefined && { limitKey: how.text(limitKey) }),
    ...(subject !== undefined && !how.isRestricted && { subject: how.subject(subject) }),
    isRepaired: job.isRepaired,
    changedBy: job.changedBy,
    metadata: how.isRestricted ? {} : shownMetadata(job.metadata, how),
    recurringId: job.recurringId,
    notBefore: job.notBefore,
    nextRunAt: job.nextRunAt,
    createdAt: job.createdAt,
    startedAt: job.startedAt,
    finishedAt: job.finishedAt,
    revision: job.revision,
    ...(how === reducedMask && hasText(job) && { isReduced: true as const }),
  });
}

function shownProgress(message: string | null, how: JobMask): string | null {
  if (message === null || message === awaitedMembersNote) {
    return message;
  }

  // The library's notes go on with an error's message.
  const note = [rejectedSignalNote, unknownWorkflowNote].find(each => message.startsWith(each)) ?? null;
  return how.isRestricted ? note : how.text(message);
}

/** An entry is masked as `key=value`, in which the key is the value's label. */
export function shownMetadata(metadata: JobSnapshot['metadata'], how: JobMask): JobSnapshot['metadata'] {
  return Object.fromEntries(
    Object.entries(metadata).map(([key, value]) => {
      const entry = how.text(`${key}=${value}`);
      return entry.startsWith(`${key}=`) ? [key, entry.slice(key.length + 1)] : [how.text(key), mask];
    }),
  );
}

export function shownDetails(job: JobDetails, how: JobMask): ShownDetails {
  const { result, trace, keep, failure, copyOf } = job;

  return {
    ...shownJob(job, how),
    payload: how.payload,
    repairedPayload: job.repairedPayload === null ? null : (how.repairedPayload ?? how.payload),
    ...(result !== undefined && { result: how.value(result) ?? '"‹hidden result›"' }),
    trace: trace && {
      traceParent: trace.traceParent,
      ...(trace.traceState !== undefined && { traceState: how.text(trace.traceState) }),
      ...(trace.baggage !== undefined && { baggage: how.text(trace.baggage) }),
    },
    timeoutMs: job.timeoutMs,
    retryUntil: job.retryUntil,
    executorId: job.executorId,
    ...(keep !== undefined && { keep }),
    ...(failure !== undefined && {
      failure: {
        id: failure.id,
        name: failure.name,
        state: failure.state,
        reason: failure.reason,
        message: failure.message && how.error(failure.message),
      },
    }),
    ...(copyOf !== undefined && { copyOf }),
  };
}

export function shownAttempt(attempt: AttemptSnapshot, how: JobMask): ShownAttempt {
  const error = once(() => attempt.error && how.error(attempt.error));

  return asShown({
    scope: attempt.scope,
    id: attempt.id,
    attempt: attempt.attempt,
    state: attempt.state,
    executorId: attempt.executorId,
    ...(attempt.executor !== undefined && { executor: attempt.executor }),
    progress: attempt.progress,
    get progressMessage() {
      return shownProgress(attempt.progressMessage, how);
    },
    failureReason: attempt.failureReason,
    get error() {
      return error();
    },
    get errorMessage() {
      return error() && firstLine(error()!);
    },
    resultRef: attempt.resultRef && how.text(attempt.resultRef),
    startedAt: attempt.startedAt,
    endedAt: attempt.endedAt,
  });
}

/** @param number its position, counted from 1, which tells apart the steps whose suffixes are hidden */
export function shownStep(step: TimelineEntry, number: number, how: JobMask): ShownStep {
  const { valueText = null } = step;
  const name = once(() => how.stepName(step.name));
  const value = once(() => valueText && (how.value(valueText, step.name) ?? '"‹hidden value›"'));
  const error = once(() => step.error && how.error(step.error));

  return asShown({
    get name() {
      return isMasked(name()) ? `${name()} (step ${number})` : name();
    },
    kind: step.kind,
    state: step.state,
    status: step.status,
    counts: step.counts,
    deadline: step.deadline,
    total: step.total,
    createdAt: step.createdAt,
    updatedAt: step.updatedAt,
    startedAt: step.startedAt,
    endedAt: step.endedAt,
    attempts: step.attempts,
    isStored: step.isStored,
    valueLength: how.isRestricted ? 0 : (valueText?.length ?? 0),
    get valueText() {
      return value();
    },
    get error() {
      return error();
    },
  });
}

function once<T>(compute: () => T): () => T {
  let result: readonly [T] | undefined;
  return () => (result ??= [compute()])[0];
}
