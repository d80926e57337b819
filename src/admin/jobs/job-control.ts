import type { Instant } from '../../core/input/instant.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { refuseUnset } from '../../core/basics/refuse-unset.ts';
import type { JobFilter } from '../../core/contracts/job-queries.ts';
import type {
  CancelAnswer,
  Conditional,
  MarkSucceededAnswer,
  Repair,
  RepairAnswer,
  RescheduleAnswer,
  ResurrectAnswer,
  RetryAnswer,
  RunNowAnswer,
} from '../../core/contracts/operator-actions.ts';
import type { Store } from '../../core/contracts/store.ts';
import { cancelAndEmit, markSucceededAndEmit, resurrectAndEmit, retryAndEmit } from '../../core/events/event-stream.ts';
import { onlyIfMatching } from '../../core/internal-api/keys.ts';
import { cancelledByCaller } from '../../core/job/calling-attempt.ts';
import { isConvertedBy } from '../../core/job/conversions.ts';
import { checkDefinition, isDefinition, type AnyDefinition } from '../../core/job/definition.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import type { JobLogLine } from '../../core/job/log.ts';
import {
  asOption,
  checkedId,
  checkedInstant,
  checkedPriority,
  checkedReason,
  checkedResultRef,
  checkedScope,
  checkedText,
} from '../../core/job/option-checks.ts';
import { keyNameOf } from '../../core/job/key-name.ts';
import type { AttemptSnapshot, JobDetails, JobSnapshot } from '../../core/job/snapshot.ts';
import { checkedSubmission, type Submission } from '../../core/job/submission.ts';
import { afterCancel } from '../../core/workflows/cancel-members.ts';
import { checkedActor, type ActorOption } from '../actor.ts';
import { checkedRedo, stepControlOf, type StepControl } from '../steps.ts';
import type { ControlStores, WithStores } from '../with-stores.ts';
import { attemptsOf, logsOf, type AttemptsOptions, type LogsOptions } from './attempts.ts';
import { cancelBySubject, type CancelBySubjectOptions, type CancelBySubjectResult } from './cancel-by-subject.ts';
import { getJob, type GetOptions } from './job-lists.ts';
import { checkedFilter } from './job-filter.ts';
import { isWithChildren, requeueWithDescendants } from './requeue.ts';
import { getTypedJob, type TypedJob } from './typed-job.ts';

/** Reads and controls single jobs by id. */
export interface SingleJobs extends StepControl {
  /**
   * Returns the job with its parsed, current payload and its result, or null if there is no job of this definition
   * (name and version) with this id.
   *
   * @throws PayloadInvalidError, NoResultError if the stored payload or result doesn't match its schema
   */
  get<D extends AnyDefinition>(definition: D, id: string): Promise<TypedJob<D> | null>;
  /** Returns the job with its payload and the other fields of `JobDetails`, or null if there is none. */
  get(id: string, options: { readonly payload: true }): Promise<JobDetails | null>;
  /** Returns the job, or null if there is none. */
  get(id: string): Promise<JobSnapshot | null>;

  /**
   * Returns the unfinished jobs of a definition's name that have this `dedupe` key, oldest first.
   *
   * @throws InvalidOptionError for an invalid definition or key
   */
  listByKey(definition: AnyDefinition, key: string): Promise<JobSnapshot[]>;

  /** Returns all attempts of the job, oldest first, optionally with their executors. */
  attempts(id: string, options: AttemptsOptions): Promise<AttemptSnapshot[]>;
  /** Returns all attempts of the job, oldest first. */
  attempts(id: string): Promise<AttemptSnapshot[]>;

  /** Returns the lines of `job.log()`, oldest first and unmasked; none if the job doesn't exist. */
  logs(id: string, options?: LogsOptions): Promise<JobLogLine[]>;

  /**
   * Cancels the job. `cancelled`: it won't start. `requested`: it is running; its signal is aborted, and the job ends
   * as cancelled whatever the handler does. `finished`: its work may have been done. A failed or interrupted job is
   * cancelled all the same, so that bulk retries skip it and it frees its ordered key. The call is idempotent.
   *
   * The members of a workflow's batches are cancelled too, at any depth, after the commit and before the call or your
   * commit resolves. After a crash, executors finish that. It spares the calling attempt, and a member that
   * existed before its batch or that another active workflow shares.
   *
   * @param options.reason free text, up to 1 KiB as UTF-8
   */
  cancel(id: string, options?: { readonly reason?: string } & ActorOption): Promise<CancelAnswer>;

  /**
   * Cancels the scope's jobs that have this subject, atomically, and each as `cancel` does. In a handler,
   * it skips that handler's job. It skips `onFailure` and `onCancel` jobs unless `names` lists them, and can't see jobs
   * that other transactions haven't committed. A child that has the subject is cancelled directly, so retrying its
   * parent doesn't requeue it.
   *
   * It reads all the subject's jobs in the scope, so a long retention slows it down. On MySQL and MariaDB, it can
   * deadlock with the merge that follows a `dedupe.replace` submission of that subject; repeat your transaction then.
   *
   * @throws InvalidOptionError for an invalid argument, or if more than 1,000 jobs match; nothing is cancelled then
   */
  cancelBySubject(subject: string, options?: CancelBySubjectOptions): Promise<CancelBySubjectResult>;

  /**
   * Requeues a failed, cancelled or interrupted job with its remaining attempts, or returns `no_starts_left` if it has
   * none. Jobs that were cancelled because of it are requeued too, except batch members, without which it fails. It takes its
   * `dedupe` key again, or returns `duplicate`; an interrupted job with a limit key then runs without it.
   *
   * @throws InvalidOptionError for an invalid option, or a cancelled workflow that has had its `onCancel` job
   */
  retry(id: string, options?: RetryOptions): Promise<RetryAnswer>;

  /**
   * Like `retry`, but grants `maxAttempts` new attempts, resets the failure count and removes the retry lifetime. The
   * job's identity is unchanged. Of several concurrent calls, only one takes effect.
   *
   * @throws InvalidOptionError for a workflow that has had its `onCancel` job, unless that has succeeded and you pass `redo`
   * @throws RepairMismatchError if the repaired payload's definition neither is the job's nor converts it
   */
  resurrect(id: string, options?: ResurrectOptions): Promise<ResurrectAnswer>;

  /**
   * Marks a failed or interrupted job as succeeded, for when its work was done after all. Its children can then start;
   * its attempts and last error are unchanged. `succeeded`: it has succeeded, now or earlier, so the call is
   * idempotent. `cancelled`: it stays cancelled. `not_finished`: it may still run.
   *
   * @param options.resultRef the string that its handler would have returned
   * @throws InvalidOptionError if `resultRef` isn't a valid result reference
   */
  markSucceeded(
    id: string,
    options?: { readonly resultRef?: string | null } & ActorOption & OnlyIfOption & ChildrenOption,
  ): Promise<MarkSucceededAnswer>;

  /**
   * Changes the payload, queue or priority of a queued or awaiting job, which keeps its due time, attempts and unique
   * key. Returns `not_waiting` if it is running or has finished; `resurrect` takes the same options.
   *
   * @throws RepairMismatchError if the repaired payload's definition neither is the job's nor converts it
   */
  repair(id: string, options: RepairOptions): Promise<RepairAnswer>;

  /**
   * Changes when a queued or awaiting job is due; a time in the past means now. The job keeps its id, keys, attempts
   * and `notBefore`. Returns `not_waiting` if it is running or has finished.
   *
   * It also keeps what is left of its `retry.lifetime`, and still waits for its parents. With an `actor`, the audit
   * trail records the call as a `repair` with the new time.
   *
   * @throws InvalidOptionError unless `at` is a valid Date
   */
  reschedule(id: string, at: Instant, options?: ActorOption): Promise<RescheduleAnswer>;

  /** Makes a delayed or retrying job due now. Returns `not_queued` if it is running, awaiting or finished. */
  runNow(id: string, options?: ActorOption & OnlyIfOption): Promise<RunNowAnswer>;
}

/** Reads and controls single jobs of one scope. */
export interface JobControl extends SingleJobs {
  readonly scope: string;
}

/** What the methods of `SingleJobs` need: the job store, the event emitter and the logger. */
type JobStores = Pick<ControlStores, 'jobs' | 'events' | 'logger'>;

export function jobControlOf(scope: string, withStores: WithStores<JobStores>): JobControl {
  const checked = asOption('scope', scope, checkedScope);
  const keyOf = (id: string) => ({ scope: checked, id: asOption('id', id, checkedId) });

  return Object.freeze({
    scope: checked,
    ...stepControlOf(keyOf, withStores),
    get: ((first: string | AnyDefinition, second: string | GetOptions | number | undefined) => {
      return withStores('get()', async ({ jobs }) => {
        if (isDefinition(first)) {
          return getTypedJob(jobs, first, keyOf(second as string));
        }
        // `ids.map(scope.get)` passes an index.
        return getJob(
          jobs,
          keyOf(first),
          second === undefined || typeof second === 'number' ? {} : (second as GetOptions),
        );
      });
    }) as SingleJobs['get'],
    listByKey: (definition: AnyDefinition, key: string) => {
      return withStores('listByKey()', async ({ jobs }) => {
        checkDefinition(definition);
        return jobs.listByKey({ scope: checked, name: keyNameOf(definition), key: checkedText('key', key) });
      });
    },
    attempts: (id: string, options: AttemptsOptions | number = {}) => {
      // `ids.map(scope.attempts)` passes an index.
      const given = typeof options === 'number' ? {} : options;
      return withStores('attempts()', async ({ jobs }) => attemptsOf(jobs, keyOf(id), given));
    },
    logs: (id: string, options: LogsOptions = {}) => {
      return withStores('logs()', async ({ jobs }) => logsOf(jobs, keyOf(id), options));
    },
    cancel: (id: string, options: { readonly reason?: string } & ActorOption = {}) => {
      return withStores('cancel()', async stores => {
        const key = keyOf(id);
        const { reason, actor } = checkKnown(options, ['reason', 'actor']);
        const how = { reason: checkedReason(reason), ...actorOf(actor), ...cancelledByCaller(), ...guardOf(options) };
        const answer = await cancelAndEmit(stores.jobs, stores.events, key, how);
        await afterCancel(stores, [key], how);

        return answer;
      });
    },
    cancelBySubject: (subject: string, options: CancelBySubjectOptions = {}) => {
      return withStores('cancelBySubject()', stores => cancelBySubject(stores, checked, subject, options));
    },
    retry: (id: string, options: RetryOptions = {}) => {
      return withStores('retry()', async ({ jobs, events }) => {
        const key = keyOf(id);
        const { at, actor, children } = checkKnown(options, ['at', 'actor', 'children']);
        const how = {
          at: at === undefined ? undefined : checkedInstant('at', at),
          ...actorOf(actor),
          ...guardOf(options),
        };
        return isWithChildren(children)
          ? (await requeueWithDescendants(jobs, events, key, { budget: 'rest', ...how })).answer
          : retryAndEmit(jobs, events, key, how);
      });
    },
    resurrect: (id: string, options: ResurrectOptions = {}) => {
      return withStores('resurrect()', async ({ jobs, events }) => {
        const key = keyOf(id);
        const { children, redo, ...others } = checkKnown(options, [...knownRepairOptions, 'children', 'redo']);
        const hasChildren = isWithChildren(children);
        const how = {
          ...(await checkedRepair(jobs, key, others)),
          ...(await checkedRedo(jobs, key, redo)),
          ...guardOf(options),
        };
        return hasChildren
          ? ((await requeueWithDescendants(jobs, events, key, { budget: 'fresh', ...how })).answer as ResurrectAnswer)
          : resurrectAndEmit(jobs, events, key, how);
      });
    },
    markSucceeded: (id: string, options: Parameters<SingleJobs['markSucceeded']>[1] = {}) => {
      return withStores('markSucceeded()', async ({ jobs, events }) => {
        const key = keyOf(id);
        const { resultRef, actor, onlyIf, children } = checkKnown(options, [
          'resultRef',
          'actor',
          'onlyIf',
          'children',
        ]);
        const how = { resultRef: checkedResultRef(resultRef), ...actorOf(actor), ...conditionOf(onlyIf) };
        const hasChildren = isWithChildren(children);
        const answer = await markSucceededAndEmit(jobs, events, key, how);
        if (answer === 'succeeded' && hasChildren) {
          // The job has succeeded, so this requeues only its descendants. After a crash, a repeated call does that.
          await requeueWithDescendants(jobs, events, key, { budget: 'rest', ...actorOf(actor) });
        }
        return answer;
      });
    },
    repair: (id: string, options: RepairOptions) => {
      return withStores('repair()', async ({ jobs }) => {
        const key = keyOf(id);
        return jobs.repair(key, await checkedRepair(jobs, key, checkKnown(options, knownRepairOptions)));
      });
    },
    reschedule: (id: string, at: Instant, options: ActorOption = {}) => {
      return withStores('reschedule()', async ({ jobs }) => {
        const key = keyOf(id);
        const { actor } = checkKnown(options, ['actor']);
        return jobs.reschedule(key, { at: checkedInstant('at', at), ...actorOf(actor) });
      });
    },
    runNow: (id: string, options: ActorOption & OnlyIfOption = {}) => {
      return withStores('runNow()', async ({ jobs }) => {
        const key = keyOf(id);
        const { actor, onlyIf } = checkKnown(options, ['actor', 'onlyIf']);
        return jobs.runNow(key, { ...actorOf(actor), ...conditionOf(onlyIf) });
      });
    },
  });
}

const knownRepairOptions = ['repaired', 'priority', 'queue', 'actor'] satisfies Array<keyof RepairOptions>;

/** @throws InvalidOptionError naming the option */
async function checkedRepair(
  store: Store,
  key: JobKey,
  { repaired, priority, queue, actor }: RepairOptions,
): Promise<Repair> {
  const how = {
    ...(repaired !== undefined && { repair: repairOf(repaired) }),
    ...(priority !== undefined && { priority: asOption('priority', priority, checkedPriority) }),
    ...(queue !== undefined && { queue: checkedText('queue', queue) }),
    ...actorOf(actor),
  };
  const job = how.repair ? await store.get(key) : null;
  if (job === null || !isConvertedBy(how.repair!, job)) return how;

  // A workflow's steps and signals stay with the version that they were stored for.
  if ((await store.steps.historyIfReadable(key)).length > 0) return how;

  // A running attempt may still store some.
  const attemptCount = job.attemptCount - Number(job.state === 'running');
  const { name, version, dedupe } = job;
  // The key still belongs to the name that the job gives up.
  const kept = dedupe && name !== how.repair!.name && { dedupe: { name, ...dedupe } };
  return { ...how, repair: { ...how.repair!, converts: { name, version, attemptCount, ...kept } } };
}

function repairOf(repaired: Submission): NonNullable<Repair['repair']> {
  const { name, version, payload } = asOption('repaired', repaired, checkedSubmission);
  return { name, version, payload, ...limitKeysOf(repaired) };
}

/** @throws InvalidOptionError, also for an undefined value, which would widen the condition */
function conditionOf(onlyIf: JobFilter | undefined): Conditional {
  return onlyIf === undefined ? {} : { onlyIf: checkedFilter(refuseUnset(onlyIf, undefined, 'onlyIf.')) };
}

/** The result keeps the symbol, by which a requeue tells this condition from the filter of a bulk call. */
function guardOf(options: object): Conditional {
  const filter = (options as { readonly [onlyIfMatching]?: JobFilter })[onlyIfMatching];
  return { ...conditionOf(filter), ...(filter && { [onlyIfMatching]: filter }) };
}

function actorOf(actor: string | undefined): ActorOption {
  return actor === undefined ? {} : { actor: checkedActor(actor)! };
}

/**
 * A condition for `markSucceeded()` and `runNow()`, which have no bulk form. Code that loops over a job list passes the
 * list's filter, so that it can't change a job that has stopped matching since the list was read.
 */
interface OnlyIfOption {
  /** Checked atomically with the write. If the job doesn't match, nothing is changed and the result is `not_found`. */
  readonly onlyIf?: JobFilter;
}

/** Whether a retry, a resurrection or `markSucceeded()` extends to dependent jobs. */
export interface ChildrenOption {
  /**
   * Also requeues the jobs that were cancelled because of this one, and their descendants. A job stays cancelled if it
   * was cancelled directly, or if another of its parents failed or was cancelled. So does one that isn't committed yet.
   * This also works later, when the job itself is running or has succeeded.
   * @default true
   */
  readonly children?: boolean;
}

/** The options of `retry()`. */
export interface RetryOptions extends ActorOption, ChildrenOption {
  /** The earliest start time. @default now */
  readonly at?: Instant;
}

/** The options of `resurrect()`. */
export interface ResurrectOptions extends RepairOptions, ChildrenOption {
  /**
   * Stored steps to forget, so that they run again. A name without a suffix also selects the steps with one. A batch
   * keeps its members, and is awaited again. A name that matches no stored step is refused.
   * @default none: all steps are kept
   */
  readonly redo?: readonly string[];
}

/** The options of `repair()`. */
export interface RepairOptions extends ActorOption {
  /**
   * A submission with the new payload, created by the job's own definition: `chargeCard.create({ … })`. Only its
   * payload is used, for all further attempts.
   */
  readonly repaired?: Submission;
  /** The new priority. @default unchanged */
  readonly priority?: number;
  /** Moves the job to another queue. @default unchanged */
  readonly queue?: string;
}
