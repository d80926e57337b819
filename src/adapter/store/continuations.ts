import type { Clock } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { ResolveAnswer } from '../../core/contracts/job-store.ts';
import type { Micros } from '../../core/basics/time.ts';
import { dueHint, type Hints } from '../../core/contracts/hint-channel.ts';
import { hashedKey } from '../sql/job-row.ts';
import type { Session } from '../sql/session.ts';
import type { Candidates, EndedRow, MovedRow, RowKey, SqlDialect } from '../sql/dialect.ts';
import { stagedOf, type Staged } from './staged.ts';
import type { MovingParts } from './store-parts.ts';

/** The ends that decide about children; an interrupted parent keeps them waiting. */
const endsForChildren: ReadonlySet<string> = new Set(['succeeded', 'failed', 'cancelled']);
/** A job that has ended. Without `is_parent` it isn't known whether it has children. */
type EndedJobRow = MovedRow & Partial<Pick<EndedRow, 'is_parent'>>;

/** Half of what `touchParents` waits. */
const longWait: Micros = 1_000_000;

/** How many children one statement moves. On SQLite nothing else happens in the process meanwhile. */
const pageSize = 10_000;
/** The most job keys in one statement. */
const maxKeys = 5000;

/** Moves the jobs whose parents have ended, in statements of their own that go by the parents' states. */
export class Continuations {
  readonly #session: Session;
  readonly #dialect: SqlDialect;
  readonly #clock: Clock;
  readonly #hints: Hints;
  readonly #logger: Logger;
  readonly #tellStaged: MovingParts['tellStaged'];
  readonly #tellResolved: MovingParts['tellResolved'];
  readonly #keepUntilCommit: MovingParts['keepUntilCommit'];

  constructor({ session, dialect, clock, hints, logger, tellStaged, tellResolved, keepUntilCommit }: MovingParts) {
    this.#session = session;
    this.#dialect = dialect;
    this.#clock = clock;
    this.#hints = hints;
    this.#logger = logger;
    this.#tellStaged = tellStaged;
    this.#tellResolved = tellResolved;
    this.#keepUntilCommit = keepUntilCommit;
  }

  async resolve(keys: readonly JobKey[] | undefined, limit: number): Promise<ResolveAnswer> {
    return this.#resolve(keys === undefined ? { of: 'all', limit } : { of: 'keys', keys: keys.map(hashedKey), limit });
  }

  /**
   * What a settlement said that began then. If it waited for long, as it may in a transaction that is open already, any of its jobs may
   * have a child that it didn't see: whoever added that gave up telling the parents (`touchParents`).
   */
  afterWait(ended: readonly EndedRow[], began: Micros): readonly EndedRow[] {
    return this.#clock.now() - began < longWait ? ended : ended.map(row => ({ ...row, is_parent: true }));
  }

  /** Has to be a later statement than the one that ended the parents, which doesn't see their new states. */
  async afterEnding(ended: readonly EndedJobRow[]): Promise<void> {
    const keys = ended.filter(isAwaited).map(row => [row.scope_hash, row.id] as const);
    if (this.#keepUntilCommit === undefined) {
      await this.#resolveChildren(keys);
    } else if (keys.length > 0) {
      this.#keepUntilCommit({ ended: keys });
    }

    this.#wake(ended.some(({ state }) => state === 'queued'));
  }

  /** To be called after the commit. Tells of the new jobs first, because executors may start them at once. */
  async afterSubmit(created: readonly JobSnapshot[]): Promise<void> {
    this.#tellStaged?.(created);
    await this.afterCommit(stagedOf(created));
  }

  /**
   * Does what a transaction has left to be done: tells executors what is due, and resolves what waits, also in a
   * process without an executor. Never rejects, because what was committed can't fail any more. The caller's commit
   * waits for it: the host may close the ORM next, and no statement must be on its way then.
   */
  async afterCommit({ awaiting, ended, lanes }: Staged): Promise<void> {
    if (lanes === 'anywhere' || lanes.length > 0) {
      this.#hints.send(dueHint(lanes));
    }

    try {
      await this.#resolveBesideParents(awaiting);
      await this.#resolveChildren(ended);
    } catch (error) {
      this.#logger.warn(
        { event: 'resolve_committed_failed', error },
        'could not check the dependencies of committed jobs; the next maintenance run will resolve them',
      );
    }
  }

  /** A deleted job counts as cancelled. It had no awaiting child, but one may have been submitted meanwhile. */
  async afterDeletion(deleted: readonly MovedRow[]): Promise<void> {
    await this.afterEnding(deleted.map(row => ({ ...row, state: 'cancelled' })));
  }

  /** To be called when retries or resurrections have left jobs waiting for their parents. */
  async afterReturn(keys: readonly JobKey[]): Promise<ResolveAnswer> {
    this.#keepUntilCommit?.({ awaiting: keys.map(hashedKey) });
    return this.resolve(keys, keys.length);
  }

  /** A parent that ended while these jobs were being committed hasn't seen them, nor they its end. */
  async #resolveBesideParents(awaiting: readonly RowKey[]): Promise<void> {
    for (const keys of slicesOf(awaiting, maxKeys)) {
      await this.#dialect.touchParents(this.#session, keys);
      await this.#resolve({ of: 'keys', keys, limit: keys.length });
    }
  }

  /** @param parents jobs whose ends are committed */
  async #resolveChildren(parents: readonly RowKey[]): Promise<ResolveAnswer> {
    const answer = { queued: 0, cancelled: 0 };

    for (const keys of slicesOf(parents, maxKeys)) {
      for (;;) {
        const { queued, cancelled } = await this.#resolve({ of: 'children', keys, limit: pageSize });
        answer.queued += queued;
        answer.cancelled += cancelled;
        // A full page gives less where others have moved some of it meanwhile.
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

    this.#tellResolved?.(moved);
    this.#wake(queued > 0);
    return { queued, cancelled: cancelled.length + (await this.#cancelBelow(cancelled)) };
  }

  /** Cancels children that were committed while the cascade ran and weren't seen by it. @returns how many there were */
  async #cancelBelow(cancelled: readonly MovedRow[]): Promise<number> {
    const keys = cancelled.map(row => [row.scope_hash, row.id] as const);
    return (await this.#resolveChildren(keys)).cancelled;
  }

  #wake(isNeeded: boolean): void {
    if (isNeeded) {
      this.#hints.send({ kind: 'due' });
    }
  }
}

function isAwaited({ state, is_parent: isParent = true }: EndedJobRow): boolean {
  return Boolean(isParent) && endsForChildren.has(state);
}
