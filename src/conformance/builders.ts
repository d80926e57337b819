import type { Attempt, AttemptRef, Progress, RunningAttempt, Settlement } from '../core/contracts/attempt.ts';
import { defineJob } from '../core/job/define-job.ts';
import type { AnyDefinition } from '../core/job/definition.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { Firing, RecurringUpsert } from '../core/contracts/recurring-store.ts';
import type { ClaimRequest, ExecutorRegistration, ProgressReport } from '../core/contracts/job-store.ts';
import type { OnInterrupt } from '../core/job/states.ts';
import { withField, type Submission, type SubmissionOptions } from '../core/job/submission.ts';
import type { Micros } from '../core/basics/clock.ts';
import { storedOptionsOf } from '../core/job/stored-options.ts';

// Builders with defaults for a store's inputs, so that a conformance test specifies only the fields that matter.

/** The job definition that most facts (conformance tests) use. */
export const sendMail = defineJob<unknown>()({ name: 'mail.send', onInterrupt: 'hold' });
/** A second job definition, with version 2. */
export const buildReport = defineJob<unknown>()({ name: 'report.build', version: '2' });

/** The id of the executor (worker) that is registered for every fact. It has no lease. */
export const theExecutor = 'executor-1';

/** Overrides for `aSubmission()`. */
export type SubmissionGiven = SubmissionOptions & {
  readonly definition?: AnyDefinition;
  readonly payload?: unknown;
  /** The payload as a JSON string, instead of `payload`. */
  readonly json?: string;
  readonly id?: string;
  readonly notBefore?: Date;
  /** The key that a release before 2.0 has stored, and that a copy of its job keeps. */
  readonly uniqueKey?: string;
};

/** Builds a submission. By default it is a `mail.send` job in the queue `default`, with a unique id. */
export function aSubmission(given: SubmissionGiven = {}): Submission {
  const { definition = sendMail, payload = {}, json, id = freshId('job'), uniqueKey = null, ...options } = given;
  const submission =
    json === undefined
      ? definition.create(payload, { id, ...options })
      : definition.createFromJson(json, { id, ...options });

  return uniqueKey === null ? submission : withField(submission, 'uniqueKey', uniqueKey);
}

/** Builds `count` submissions, each with a unique id. */
export function someSubmissions(count: number, given: Omit<SubmissionGiven, 'id'> = {}): Submission[] {
  return Array.from({ length: count }, () => aSubmission(given));
}

/** Builds a claim request. By default `executor-1` claims ten `mail.send` jobs from any queue. */
export function aClaim(request: Partial<ClaimRequest> = {}): ClaimRequest {
  return { executorId: theExecutor, definitions: [sendMail], queues: null, limit: 10, ...request };
}

/** Builds an executor registration. By default it has a unique id and no lease. */
export function anExecutor(registration: Partial<ExecutorRegistration> = {}): ExecutorRegistration {
  return { id: freshId('executor'), name: 'billing', host: 'alpha', leaseUntil: null, metadata: {}, ...registration };
}

/** Builds a progress report for an attempt. */
export function aReport(attempt: AttemptRef, value: number, message: string | null = null): ProgressReport {
  return { ...refOf(attempt), value, message };
}

interface SettlementGiven {
  readonly progress?: Progress | null;
}

/** Builds a `succeeded` settlement (the write that ends an attempt). The default result reference is `mail/1`. */
export function succeeded(
  attempt: AttemptRef,
  { progress = null, resultRef = 'mail/1' }: SettlementGiven & { readonly resultRef?: string | null } = {},
): Settlement {
  return { ...refOf(attempt), progress, outcome: 'succeeded', resultRef };
}

type EndGiven = SettlementGiven & Partial<Pick<Settlement & { outcome: 'failed' }, 'failureReason' | 'error'>>;

/** Builds a `failed` settlement (a permanent failure). The default reason is `permanent_error`. */
export function failed(attempt: AttemptRef, given: EndGiven = {}): Settlement {
  const { progress = null, failureReason = 'permanent_error', error = 'no such mailbox' } = given;
  return { ...refOf(attempt), progress, outcome: 'failed', failureReason, error };
}

/** Builds an `interrupted` settlement, as the attempt's own executor writes it. The default reason is `shutdown`. */
export function interrupted(attempt: AttemptRef, given: EndGiven = {}): Settlement {
  const { progress = null, failureReason = 'shutdown', error = null } = given;
  return { ...refOf(attempt), progress, outcome: 'interrupted', failureReason, error };
}

/** Builds a `rescheduled` settlement: the attempt failed, and the job is retried at `nextRunAt`. */
export function rescheduled(attempt: AttemptRef, nextRunAt: Micros, given: EndGiven = {}): Settlement {
  const { progress = null, failureReason = 'handler_error', error = 'mailbox busy' } = given;
  return { ...refOf(attempt), progress, outcome: 'rescheduled', nextRunAt, failureReason, error };
}

/** Builds a `snoozed` settlement: the handler postponed the job until `nextRunAt`. */
export function snoozed(attempt: AttemptRef, nextRunAt: Micros, { progress = null }: SettlementGiven = {}): Settlement {
  return { ...refOf(attempt), progress, outcome: 'snoozed', nextRunAt };
}

/** Overrides for `aRecurringJob()`. `job` is its job template. */
export type RecurringGiven = Partial<Omit<RecurringUpsert, 'template'>> & { readonly job?: SubmissionGiven };

/** Builds a recurring job that is next due at `nextFireAt`. By default it is an hourly `mail.send`. */
export function aRecurringJob(nextFireAt: Micros | null, given: RecurringGiven = {}): RecurringUpsert {
  const { job, scope = '', ...rest } = given;

  return {
    scope,
    id: freshId('recurring'),
    cron: '0 * * * *',
    timeZone: 'UTC',
    template: templateOf(aSubmission({ ...job, scope })),
    missed: 'one',
    overlap: 'queue',
    nextFireAt,
    ...rest,
  };
}

/** Builds the argument of `RecurringStore.fire()`: enqueue the job for `occurrence`, and be due again an hour later. */
export function aFiring(job: JobKey, occurrence: Micros): Firing {
  return { key: keyOf(job), expected: occurrence, next: occurrence + 3_600_000_000, occurrences: [occurrence] };
}

/** Picks `scope` and `id` from an object. */
export function keyOf({ scope, id }: JobKey): JobKey {
  return { scope, id };
}

/** Picks the fields that identify an attempt. */
export function refOf({ scope, id, attempt, token }: AttemptRef): AttemptRef {
  return { scope, id, attempt, token };
}

/**
 * Converts a started attempt to a `RunningAttempt`, the form in which a store lists attempts that are still running.
 */
export function runningOf(attempt: Attempt, executorId: string, onInterrupt: OnInterrupt): RunningAttempt {
  const { name, version, queue } = attempt;
  return { ...refOf(attempt), name, version, queue, executorId, onInterrupt };
}

function templateOf(submission: Submission): RecurringUpsert['template'] {
  const { scope, name, version, payload, timeoutMs, retryPolicy, lifetimeMs, metadata } = submission;
  return {
    scope,
    name,
    version,
    payload,
    ...storedOptionsOf(submission),
    timeoutMs,
    retryPolicy,
    lifetimeMs,
    metadata,
  };
}

let count = 1;

/**
 * A counter keeps failure messages readable. Its digits are reversed so that ids don't sort in creation order, which
 * would let a store that sorts by id pass by accident.
 */
function freshId(kind: string): string {
  count += 1;
  return `${kind}-${[...String(count)].reverse().join('')}-${count}`;
}
