import type { Clock, Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { isRealKey } from '../../core/job/limit.ts';
import { isFinished } from '../../core/job/states.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { ResolveAnswer } from '../../core/contracts/job-store.ts';
import type { MergedPage } from '../../core/contracts/store.ts';
import type { DueLanes } from '../../core/contracts/claims.ts';
import { lanesToPollFor } from '../../core/rules/claim-rules.ts';
import { dueHint, type Hints } from '../../core/rules/notification-channel.ts';
import { hashedKey, type RowKey } from '../sql/job-row.ts';
import type { Session } from '../sql/session.ts';
import type { Candidates } from '../sql/dependencies.ts';
import type { DeletedRow, JobStateRow, ResolvedRow, SqlDialect } from '../sql/dialect.ts';
import type { TableRow } from '../sql/table-rows.ts';
import { Merges } from './dedupe.ts';
import { postCommitWorkOf, type PostCommitWork, type TransitionDeps } from './store-deps.ts';
import { WaitingOwners } from './batches.ts';
import type { ChangedJob } from './transitions.ts';

/**
 * The states of a parent job that let its children (the jobs that depend on it) be queued or cancelled. An interrupted
 * parent keeps them waiting.
 */
const resolvingStates: ReadonlySet<string> = new Set(['succeeded', 'failed', 'cancelled']);
/** A job that has just changed state. If `is_parent` is missing, it may have children. */
type EndedJobRow = JobStateRow & Partial<Pick<ChangedJob, 'is_parent'>>;

/**
 * When storing a job's outcome counts as slow (see `afterWait`): half the 2 s lock timeout of `dialect.touchParents`.
 * That updates the running parents of newly committed children, so that the statement that finishes a parent notices
 * that it has children.
 */
const longWait: Micros = 1_000_000;

/** Children updated per statement. On SQLite a statement blocks the event loop. */
const pageSize = 10_000;
/** The maximum number of job keys per statement. */
const maxKeys = 5000;

/**
 * Continues awaiting jobs, in statements that follow the commit that they waited for: queues or cancels them according
 * to their parents' states, or merges them with the other jobs of their `dedupe` key. Also wakes the owners of batches.
 */
export class Continuations {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #clock: Clock;
  readonly #hints: Hints;
  readonly #logger: Logger;
  readonly #emitStaged: TransitionDeps['emitStaged'];
  readonly #emitResolved: TransitionDeps['emitResolved'];
  readonly #deferUntilCommit: TransitionDeps['deferUntilCommit'];
  readonly #merges: Merges;
  readonly #owners: WaitingOwners;

  constructor(deps: TransitionDeps) {
    const { session, dialect, clock, hints, logger, emitStaged, emitResolved, deferUntilCommit } = deps;
    this.#merges = new Merges(deps);
    this.#owners = new WaitingOwners(deps);
    this.#session = session;
    this.#dialect = dialect;
    this.#clock = clock;
    this.#hints = hints;
    this.#logger = logger;
    this.#emitStaged = emitStaged;
    this.#emitResolved = emitResolved;
    this.#deferUntilCommit = deferUntilCommit;
  }

  async resolve(keys: readonly JobKey[] | undefined, limit: number): Promise<ResolveAnswer> {
    if (keys !== undefined) {
      return this.#resolve({ of: 'keys', keys: keys.map(hashedKey), limit });
    }

    const answer = await this.#resolve({ of: 'all', limit });
    await this.#owners.sweep();
    return answer;
  }

  async mergePage(after: string): Promise<MergedPage> {
    return this.#merges.mergePage(after);
  }

  /**
   * Marks all ended jobs as possible parents if their settlement (storing their outcomes) was slow, as it can be in an
   * already open transaction. `touchParents` may then have timed out for a child that the settlement didn't see.
   *
   * @param began when the settlement started
   */
  afterWait(ended: readonly ChangedJob[], began: Micros): readonly ChangedJob[] {
    return this.#clock.now() - began < longWait ? ended : ended.map(row => ({ ...row, is_parent: true }));
  }

  /** Continues the jobs that waited for those that have finished, and notifies the executors of those that are queued. */
  async afterChange(changed: readonly ChangedJob[]): Promise<void> {
    await this.afterRelease(releasedBy(changed));
    await this.afterFinish(changed);
    this.#wake(lanesToPollFor(changed.filter(isQueued)));
    this.#notifyOfRoom(changed.filter(({ state }) => state !== 'running'));
  }

  /** Queues the jobs that waited for these `dedupe` keys, whose holders have finished. Never rejects. */
  async afterRelease(released: readonly string[]): Promise<void> {
    if (released.length === 0) {
      return;
    }

    if (this.#deferUntilCommit === undefined) {
      await this.#merges.afterCommit([], released);
    } else {
      this.#deferUntilCommit({ released });
    }
  }

  /**
   * Queues or cancels the children of these jobs. This takes a separate, later statement, because the one that finished
   * the parents can't see their new states.
   */
  async afterFinish(ended: readonly EndedJobRow[]): Promise<void> {
    const keys = ended.filter(isAwaited).map(row => [row.scope_hash, row.id] as const);
    if (this.#deferUntilCommit === undefined) {
      await this.#resolveChildren(keys);
    } else if (keys.length > 0) {
      this.#deferUntilCommit({ ended: keys });
    }
  }

  /**
   * Call this after the commit. Emits the events for the new jobs before it notifies executors, which may start the
   * jobs immediately.
   */
  async afterSubmit(created: readonly JobSnapshot[]): Promise<void> {
    this.#emitStaged?.(created);
    await this.afterCommit(postCommitWorkOf(created));
  }

  /**
   * Runs a transaction's post-commit work: notifies executors, merges and resolves dependencies, even in a process
   * without an executor. Never rejects, because the commit has already succeeded. The caller's commit awaits it,
   * because the application may close the ORM next and no statement may be in flight then.
   */
  async afterCommit({ awaiting, ended, unmerged, released, lanes }: PostCommitWork): Promise<void> {
    this.#wake(lanes);
    if (unmerged.length + released.length > 0) {
      await this.#merges.afterCommit(unmerged, released);
    }

    if (awaiting.length + ended.length === 0) {
      return;
    }

    try {
      await this.#resolveNewChildren(awaiting);
      await this.#resolveChildren(ended);
    } catch (error) {
      this.#logger.warn(
        { event: 'resolve_committed_failed', error },
        'could not check the dependencies of committed jobs; the next maintenance run will resolve them',
      );
    }
  }

  /**
   * Cancels the children of deleted jobs, which count as cancelled parents. A job with an awaiting child isn't deleted,
   * but a child may have been submitted during the deletion.
   */
  async afterDeletion(deleted: readonly DeletedRow[]): Promise<void> {
    this.#notifyOfRoom(deleted.filter(({ state }) => state === 'interrupted'));
    await this.afterFinish(deleted.map(row => ({ ...row, state: 'cancelled' })));
  }

  /** Resolves jobs that a retry or resurrection has put back into `awaiting`. */
  async afterRequeue(keys: readonly JobKey[]): Promise<ResolveAnswer> {
    this.#deferUntilCommit?.({ awaiting: keys.map(hashedKey) });
    return this.resolve(keys, keys.length);
  }

  /** Covers the race in which a parent finishes while its children are being committed, so neither sees the other. */
  async #resolveNewChildren(awaiting: readonly RowKey[]): Promise<void> {
    for (const keys of slicesOf(awaiting, maxKeys)) {
      await this.#dialect.touchParents(this.#session, keys);
      await this.#resolve({ of: 'keys', keys, limit: keys.length });
    }
  }

  /** @param parents jobs whose final state is committed */
  async #resolveChildren(parents: readonly RowKey[]): Promise<ResolveAnswer> {
    const answer = { queued: 0, cancelled: 0 };

    for (const keys of slicesOf(parents, maxKeys)) {
      const hasChildren = await this.#owners.afterEnd(keys);
      while (hasChildren) {
        const { queued, cancelled } = await this.#resolve({ of: 'children', keys, limit: pageSize });
        answer.queued += queued;
        answer.cancelled += cancelled;
        // Stop only below half a page: a full page updates fewer rows if other processes resolve some concurrently.
        if (queued + cancelled < pageSize / 2) {
          break;
        }
        await nextTurn();
      }
    }

    return answer;
  }

  async #resolve(candidates: Candidates): Promise<ResolveAnswer> {
    if (candidates.keys?.length === 0) {
      return { queued: 0, cancelled: 0 };
    }

    const moved = await this.#dialect.resolveJobs(this.#session, candidates, this.#clock.now());
    const cancelled = moved.filter(({ state }) => state === 'cancelled');
    const queued = moved.length - cancelled.length;

    this.#emitResolved?.(moved as Array<ResolvedRow & { state: 'queued' | 'cancelled' }>);
    this.#wake(lanesToPollFor(moved.filter(isQueued)));
    this.#notifyOfRoom(cancelled);
    await this.afterRelease(releasedBy(cancelled));
    return { queued, cancelled: cancelled.length + (await this.#cancelDescendants(cancelled)) };
  }

  /**
   * Cancels children that were committed while their parents were being cancelled, and that the cancellation therefore
   * missed.
   *
   * @returns the number of cancelled jobs
   */
  async #cancelDescendants(cancelled: readonly JobStateRow[]): Promise<number> {
    const keys = cancelled.map(row => [row.scope_hash, row.id] as const);
    return (await this.#resolveChildren(keys)).cancelled;
  }

  /** @param jobs jobs that may have given up a place in their limit key, or the first place of an ordered key */
  #notifyOfRoom(jobs: ReadonlyArray<TableRow<'job', 'limit_key'>>): void {
    if (jobs.some(({ limit_key: key }) => isRealKey(key))) {
      this.#hints.send({ kind: 'room' });
    }
  }

  #wake(lanes: DueLanes): void {
    if (lanes === 'anywhere' || lanes.length > 0) {
      this.#hints.send(dueHint(lanes));
    }
  }
}

function isQueued({ state }: JobStateRow): boolean {
  return state === 'queued';
}

/** The hashes of the `dedupe` keys of those of the jobs that have finished. */
function releasedBy(jobs: ReadonlyArray<TableRow<'job', 'state' | 'dedupe_hash'>>): string[] {
  return jobs
    .filter(({ state, dedupe_hash: hash }) => typeof hash === 'string' && isFinished(state))
    .map(({ dedupe_hash: hash }) => hash!);
}

function isAwaited({ state, is_parent: isParent = true }: EndedJobRow): boolean {
  return Boolean(isParent) && resolvingStates.has(state);
}
