import { slicesOf } from '../../../core/basics/slices.ts';
import { dateOf } from '../../../core/basics/time.ts';
import { UpdateRefusedError } from '../../../core/contracts/control-errors.ts';
import type { MergedPage } from '../../../core/contracts/store.ts';
import { resolvedBy } from '../../../core/events/emit-job-events.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { dueLanesOf } from '../../../core/stores/due-lanes.ts';
import { dueHint } from '../../../core/stores/notification-channel.ts';
import {
  isDataException,
  isLockTimeout,
  isPermissionDenied,
  isRowRejected,
  isUniqueViolation,
} from '../../sql/database-errors.ts';
import { awaitedKeys, unmergedKeys } from '../../sql/dedupe.ts';
import type { RowKey } from '../../sql/job-row.ts';
import type { Run, Statement } from '../../sql/statement.ts';
import { WaitingOwners } from '../steps/waiting-owners.ts';
import type { TransitionDeps } from '../store-deps.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';
import { mergeKeys } from './merge-keys.ts';

/** Keys per transaction. Each takes an entry of PostgreSQL's shared lock table, which has 64 for each connection. */
const keysPerMerge = 50;
/** Keys per read. */
const pageSize = 1000;
/** How long a merge waits for a lock. An application's transaction or a frozen process may hold one much longer. */
const waitMs = 500;
/** The same for each key of a merge that has failed, and is repeated key by key. */
const repeatedWaitMs = 50;
/** After this many failed keys, a commit call leaves the rest to the sweep, because each may cost it a wait for a lock. */
const maxFailuresAfterCommit = 5;

/**
 * Merges the jobs with `dedupe.while: 'waiting'` (see `mergeOf`). A key is merged after every commit that adds a job to
 * it or finishes its holder, so whichever of the two commits comes last sees the other. `mergePage` makes up for a
 * merge that failed or never ran.
 */
export class Merges {
  readonly #deps: TransitionDeps;

  constructor(deps: TransitionDeps) {
    this.#deps = deps;
  }

  /**
   * Never rejects, because the commit has already succeeded.
   *
   * @param unmerged the hashes of keys that got an awaiting job
   * @param released the hashes of keys whose holder has finished. Most have no awaiting job, so that is read first.
   */
  async afterCommit(unmerged: readonly string[], released: readonly string[]): Promise<void> {
    try {
      const hashes = [...unmerged];
      for (const slice of slicesOf(released, pageSize)) {
        hashes.push(...(await this.#readHashes(awaitedKeys(this.#deps.session.tables, slice))));
      }
      this.#logFirst(await this.#mergeAll(hashes, maxFailuresAfterCommit));
    } catch (error) {
      this.#logFirst([error]);
    }
  }

  /** See `MergingStore`. */
  async mergePage(after: string): Promise<MergedPage> {
    // SQLite's statements don't yield to the event loop.
    if (after !== '') await nextTurn();
    const page = await this.#readHashes(unmergedKeys(this.#deps.session.tables, after, keysPerMerge));
    const errors = await this.#mergeAll(page, Infinity);

    return {
      next: page.length === keysPerMerge ? page.at(-1)! : null,
      errors: errors.filter(error => !isLockTimeout(error)),
    };
  }

  #logFirst(errors: readonly unknown[]): void {
    if (errors.length > 0) {
      this.#deps.logger.warn(
        { event: 'merge_failed', error: errors[0] },
        'could not merge the jobs of a dedupe key; the next maintenance run will merge them',
      );
    }
  }

  async #readHashes(statement: Statement): Promise<string[]> {
    return (await this.#deps.session.read(statement)).map(row => row.dedupe_hash as string);
  }

  /**
   * The keys are sorted, so that concurrent merges lock them in the same order.
   *
   * @returns the errors of single keys, which don't keep the others from being merged until there are `maxFailures`
   */
  async #mergeAll(hashes: readonly string[], maxFailures: number): Promise<unknown[]> {
    const errors: unknown[] = [];

    for (const [index, slice] of [...slicesOf([...new Set(hashes)].sort(), keysPerMerge)].entries()) {
      // SQLite's statements don't yield to the event loop.
      if (index > 0) await nextTurn();
      const error = await this.#tryMerge(slice, waitMs);
      if (error === null) {
        continue;
      }

      // A unique violation: a job with `while: 'active'` has taken the key meanwhile.
      const isRepeated = slice.length > 1 || isUniqueViolation(error);
      for (const hash of slice) {
        const failure = isRepeated ? await this.#tryMerge([hash], repeatedWaitMs) : error;
        if (failure !== null && errors.push(failure) >= maxFailures) {
          return errors;
        }
      }
    }

    return errors;
  }

  /** @returns null, or an error that may be due to one of the keys */
  async #tryMerge(hashes: readonly string[], waitMs: number): Promise<unknown> {
    try {
      await this.#merge(hashes, waitMs);
      return null;
    } catch (error) {
      if (!mayBeDueToKey(error) || this.#deps.session.isTransaction) {
        throw error;
      }
      return error;
    }
  }

  async #merge(hashes: readonly string[], waitMs: number): Promise<void> {
    const { session, dialect, clock, hints, emitResolved } = this.#deps;
    const { tables } = session;
    const deletedMembers: RowKey[] = [];
    const merge = (run: Run) => mergeKeys({ run, tables, dialect, deletedMembers }, hashes, () => clock.now());
    // The open transaction of a test (`drain({ em })`) would keep the key locks and the timeout until it ends.
    const merges = await withIdleTimeout(session, dialect, run =>
      session.isTransaction ? merge(run) : dialect.merge.exclusively(run, { tables, hashes, waitMs }, merge),
    );

    emitResolved?.(merges.flatMap(resolvedBy));
    const lanes = dueLanesOf(
      merges.flatMap(({ survivor, patch }) =>
        patch === undefined ? [] : { ...survivor, state: patch.state, nextRunAt: dateOf(patch.nextRunAt) },
      ),
    );
    if (lanes.length > 0) {
      hints.send(dueHint(lanes));
    }
    if (deletedMembers.length > 0) {
      await new WaitingOwners(this.#deps).afterEnd(deletedMembers);
    }
  }
}

/** A missing privilege counts too, because only a key with duplicates needs `delete`. */
function mayBeDueToKey(error: unknown): boolean {
  const kinds = [isLockTimeout, isRowRejected, isDataException, isPermissionDenied];
  return error instanceof UpdateRefusedError || kinds.some(isKind => isKind(error));
}
