import type { Micros } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { keyText, type JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { AuditAction, DoneBy } from '../../core/contracts/audit-queries.ts';
import type { JobFilter, ListPosition } from '../../core/contracts/job-queries.ts';
import type { Conditional } from '../../core/contracts/operator-actions.ts';
import type { JobLister, Store } from '../../core/contracts/store.ts';
import {
  emitCancelled,
  emitResurrected,
  emitRetried,
  isCancelled,
  isRequeued,
  type EventEmitter,
} from '../../core/events/event-stream.ts';
import type { JobsEvent } from '../../core/events/events.ts';
import { timeLimited } from '../../core/internal-api/keys.ts';
import { cancelledByCaller } from '../../core/job/calling-attempt.ts';
import { checkedReason } from '../../core/job/option-checks.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { activeStates, cancellableStates, finishedStates, type FinishedState } from '../../core/job/states.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { afterCancel, type CancelStores } from '../../core/workflows/cancel-members.ts';
import { checkedActor, type ActorOption } from '../actor.ts';
import type { ControlStores } from '../with-stores.ts';

const maxBulk = 1000;
/** Small, because SQLite is synchronous: writing a batch blocks the event loop. */
export const bulkBatch = 250;
export const knownBulkOptions: ReadonlyArray<keyof BulkOptions> = ['limit', 'preview', 'actor', 'onProgress'];

/**
 * Changes the matching jobs in batches, until `limit` are changed or none is left. Each write checks the filter
 * again, so a job that stopped matching after its page was read stays unchanged.
 */
export async function bulk(
  store: JobLister,
  filter: JobFilter,
  options: BulkOptions,
  change: ChangeMany,
  { changeableAmong = jobs => jobs, isOldestFirst = false, until }: BulkRules = {},
): Promise<BulkAnswer> {
  const { limit, preview, onProgress } = checkedBulk(options);
  const hasTimeout = timeLimited in options;
  const totals = { matched: 0, affected: 0 };
  const left: Array<readonly ListPosition[]> = [];
  const list = async (after: ListPosition | null, limit: number) => {
    const listed = await store.list(filter, { after, limit, hasTimeout, isOldestFirst });
    return listed.filter(({ position }) => position.createdAt <= (until ?? Infinity));
  };

  const changeBatch = async (keys: readonly ListPosition[]) => {
    const { affected, unchanged } =
      preview || keys.length === 0 ? { affected: keys.length, unchanged: [] } : await change(keys, filter);
    totals.affected += affected;
    onProgress?.({ ...totals });
    // SQLite is synchronous: yield to the event loop between batches.
    await nextTurn();

    return unchanged;
  };

  let page = await list(null, Math.min(limit, bulkBatch));
  if (isOldestFirst && page.length > 0) {
    // Without this bound, an ascending list wouldn't end while new jobs keep failing.
    until ??= (await store.list(filter, { after: null, limit: 1, hasTimeout }))[0]?.position.createdAt ?? 0;
  }
  while (page.length > 0 && totals.affected < limit) {
    const next = page.splice(0, limit - totals.affected);
    const changeable = new Set(await changeableAmong(next.map(({ job }) => job)));
    totals.matched += next.length;
    const keys = next.filter(({ job }) => changeable.has(job)).map(({ position }) => position);
    left.push(await changeBatch(isOldestFirst ? keys : keys.reverse()));

    if (page.length === 0 && totals.affected < limit) page = await list(next.at(-1)!.position, bulkBatch);
  }

  // Try the unchanged jobs again: a later batch may have requeued their parents.
  const again = left.length > 1 && totals.affected > 0 ? left.flat() : [];
  while (again.length > 0 && totals.affected < limit) {
    await changeBatch(again.splice(0, Math.min(bulkBatch, limit - totals.affected)));
  }

  return totals;
}

export interface BulkRules {
  /** Returns those of the jobs that, as they were read, can be changed; the others are skipped. */
  readonly changeableAmong?: (jobs: JobSnapshot[]) => JobSnapshot[] | Promise<JobSnapshot[]>;
  /** @default false: the newest jobs are selected */
  readonly isOldestFirst?: boolean;
  /** With `isOldestFirst`, the creation time at which to stop. @default that of the newest match */
  readonly until?: Micros;
}

/** @throws InvalidOptionError naming the option */
export function checkedBulk(options: BulkOptions) {
  const { limit, preview = false, actor, onProgress } = checkKnown(options, knownBulkOptions);
  checkedActor(actor);
  if (limit !== 'all' && !(Number.isInteger(limit) && limit >= 1 && limit <= maxBulk)) {
    throw new InvalidOptionError('limit', "be an integer from 1 to 1,000, or 'all'", limit);
  }
  if (onProgress !== undefined && typeof onProgress !== 'function') {
    throw new InvalidOptionError('onProgress', 'be a function', onProgress);
  }

  return { limit: limit === 'all' ? Infinity : limit, preview, actor, onProgress };
}

/** The options of a call that changes many jobs or messages. */
export interface BulkOptions extends ActorOption {
  /** Who performs the action; stored with the jobs as `changedBy`. Up to 255 characters. */
  readonly actor?: string;
  /**
   * The maximum number of jobs to change, 1 to 1,000; the newest are selected, but the oldest by a retry. Jobs that
   * can't be changed are skipped and don't count. `'all'` continues until nothing is left, in batches of a few hundred
   * jobs that are committed separately.
   */
  readonly limit: number | 'all';
  /** A dry run: counts without changing anything. @default false */
  readonly preview?: boolean;
  /** Called after each batch with the running totals. If it throws, the call rejects with that error. */
  readonly onProgress?: (soFar: BulkAnswer) => void;
}

/** How many jobs a bulk call examined, and how many of them it changed. */
export interface BulkAnswer {
  readonly matched: number;
  /** How many of the matching jobs were changed. A `preview` ignores that dependencies may block some. */
  readonly affected: number;
  /** How many further jobs a retry requeued because their parents were, or at most would. Absent if there are none. */
  readonly dependents?: number;
}

/**
 * Returns who makes a bulk call (`actor`) and the id of the call's audit entry. It is called before each batch, and
 * writes that entry the first time.
 */
export type BulkActor = () => Promise<DoneBy>;

/**
 * Creates the `BulkActor` of one bulk call, such as `cancelAll()`.
 *
 * @param given the filter of the bulk call
 * @param options read only before the first batch, because the bulk call validates them after creating this
 */
export function bulkActor(
  store: Pick<Store, 'noteCall'>,
  action: AuditAction,
  auditFilter: () => object,
  options: BulkOptions,
): BulkActor {
  let noted: Promise<string | null> | undefined;

  return async () => {
    const { actor, preview: _, onProgress: __, ...others } = options;
    if (actor === undefined) {
      return {};
    }
    const { scope = null, ...filter } = auditFilter() as { readonly scope?: string };
    noted ??= store.noteCall({ actor, action, scope, details: { filter, ...others } });

    return { actor, callId: (await noted) ?? undefined };
  };
}

/** Applies a bulk action to one batch: changes the jobs in `keys` that allow it and still match `onlyIf`. */
export type ChangeMany = (
  keys: readonly ListPosition[],
  onlyIf: JobFilter,
) => Promise<{
  readonly affected: number;
  /** The unchanged jobs that a change to other jobs, such as their parents, may still unblock. */
  readonly unchanged: readonly ListPosition[];
}>;

function cancelMany(stores: CancelStores, how: { readonly reason?: string }, getActor: BulkActor): ChangeMany {
  const cancel = changeMany(getActor, {
    apply: (keys, by) => stores.jobs.cancelAll(keys, { ...how, ...by, ...cancelledByCaller() }),
    isChanged: isCancelled,
    emit: (key, answer, { actor }) => emitCancelled(stores.events, key, answer, { ...how, actor }),
  });

  return async (keys, onlyIf) => {
    const changed = await cancel(keys, onlyIf);
    await afterCancel(stores, keys, await getActor());

    return changed;
  };
}

/** Deletes finished jobs, except parents of awaiting jobs and jobs that another transaction has locked. */
function purgeMany(store: Store, states: readonly FinishedState[], getActor: BulkActor): ChangeMany {
  return async (keys, onlyIf) => ({
    affected: await store.purge(keys, states, { ...(await getActor()), onlyIf }),
    unchanged: [],
  });
}

/** @param budget `rest`: with their remaining attempts, as `retry()` does. `fresh`: with new ones, as `resurrect()` does */
export function requeueMany(
  store: Store,
  events: EventEmitter,
  budget: 'rest' | 'fresh',
  getActor: BulkActor,
): ChangeMany {
  return changeMany(getActor, {
    apply: (keys, by) => (budget === 'rest' ? store.retryAll(keys, by) : store.resurrectAll(keys, by)),
    isChanged: isRequeued,
    emit: (key, answer, by) => (budget === 'rest' ? emitRetried : emitResurrected)(events, key, answer, by),
  });
}

interface Change<Answer> {
  readonly apply: (keys: readonly JobKey[], by: DoneBy & Conditional) => Promise<readonly Answer[]>;
  readonly isChanged: (answer: Answer) => boolean;
  readonly emit: (key: JobKey, answer: Answer, by: DoneBy) => void;
}

function changeMany<Answer>(getActor: BulkActor, { apply, isChanged, emit }: Change<Answer>): ChangeMany {
  return async (keys, onlyIf) => {
    const by = { ...(await getActor()), onlyIf };
    const jobKeys = keys.map(({ scope, id }) => ({ scope, id }));
    const answers = await apply(jobKeys, by);
    const unchanged: ListPosition[] = [];

    for (const [index, key] of keys.entries()) {
      const answer = answers[index]!;
      emit(jobKeys[index]!, answer, by);
      if (!isChanged(answer)) {
        unchanged.push(key);
      }
    }

    return { affected: keys.length - unchanged.length, unchanged };
  };
}

/**
 * Cancels matching jobs that have no cancel request yet. Dead letters need `states`, `subject` or `ids`, so that emptying
 * a queue keeps them. Cancel jobs (`onCancel`) inherit their original's subject and metadata, so a repeated call would
 * cancel the compensation. Only `names` or `ids` select them. With `subject`, that holds for failure jobs too, as in
 * `cancelBySubject()`: a workflow without `onCancel` may rely on its failure job to undo it.
 */
export async function cancelAll(
  stores: Pick<ControlStores, 'jobs' | 'events' | 'logger'>,
  filter: JobFilter,
  options: BulkOptions & { readonly reason?: string },
): Promise<BulkAnswer> {
  const { jobs } = stores;
  const { reason, ...bulkOptions } = checkKnown(options, [...knownBulkOptions, 'reason']);
  const getActor = bulkActor(jobs, 'cancel', () => filter, options);
  const cancel = cancelMany(stores, { reason: checkedReason(reason) }, getActor);
  const asked = filter.states ?? ((filter.subject ?? filter.ids) === undefined ? activeStates : cancellableStates);
  const states = asked.filter(state => cancellableStates.includes(state));
  const isNamed = filter.names !== undefined || filter.ids !== undefined;

  return bulk(jobs, { ...filter, states }, bulkOptions, cancel, {
    changeableAmong: async page => {
      const spared = new Set(
        isNamed ? [] : (await jobs.cancelJobsAmong(page, filter.subject !== undefined)).map(keyText),
      );
      return page.filter(job => job.cancelRequestedAt === null && !spared.has(keyText(job)));
    },
  });
}

interface PurgeParts extends Pick<ControlStores, 'jobs' | 'events'> {
  /** Lists the jobs to delete; `deadLetters.purge()` passes one that is restricted to an error group. @default jobs */
  readonly lister?: JobLister;
  /** The filter to record in the audit trail. @default the filter */
  readonly auditFilter?: () => object;
}

/** Deletes matching finished jobs. @param eventFor builds the event that is emitted if any were deleted */
export async function purgeFinished(
  { jobs, events, lister = jobs, auditFilter }: PurgeParts,
  filter: JobFilter,
  options: BulkOptions,
  eventFor: (done: { readonly actor: string | null; readonly purged: number }) => JobsEvent,
): Promise<BulkAnswer> {
  const states = finishedStates.filter(state => filter.states?.includes(state) ?? true);
  const getActor = bulkActor(jobs, 'purge', () => ({ ...(auditFilter?.() ?? filter), states }), options);
  const answer = await bulk(lister, { ...filter, states }, options, purgeMany(jobs, states, getActor));
  if (answer.affected > 0 && !options.preview) {
    events.emit(eventFor({ actor: options.actor ?? null, purged: answer.affected }));
  }

  return answer;
}
