import { slicesOf } from '../../core/basics/slices.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import { UpdateRefusedError } from '../../core/contracts/operator-actions.ts';
import type { MergedPage } from '../../core/contracts/store.ts';
import { resolvedBy } from '../../core/events/event-stream.ts';
import type { EventJob } from '../../core/events/events.ts';
import { storedDedupeOf } from '../../core/job/dedupe.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { dueLanesOf } from '../../core/rules/claim-rules.ts';
import { dueHint } from '../../core/rules/notification-channel.ts';
import { mergeOf, type Merge, type MergedJob } from '../../core/transitions/merge.ts';
import {
  isDataException,
  isLockTimeout,
  isPermissionDenied,
  isRowRejected,
  isUniqueViolation,
} from '../sql/database-errors.ts';
import { awaitedKeys, holdersOfKeys, raiseJob, unmergedKeys, type MergedJobRow } from '../sql/dedupe.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import { patchBatch } from '../sql/job-patch.ts';
import { numberOrNull, rowKey, type JobKeyRow, type RowKey } from '../sql/job-row.ts';
import type { Run, Statement } from '../sql/statement.ts';
import type { TableRow } from '../sql/table-rows.ts';
import type { Tables } from '../sql/tables.ts';
import { WaitingOwners } from './batches.ts';
import { withIdleTimeout, type TransitionDeps } from './store-deps.ts';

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
      const { session, sharedMerges } = this.#deps;
      const merge = async () =>
        this.#logFirst(await this.#mergeAll(hashes, maxFailuresAfterCommit).catch((error: unknown) => [error]));
      // Nobody must wait for a commit's other keys. If a hook may select a tenant, a merge covers only its own commit.
      const isShared = new Set(hashes).size === 1 && !session.isTransaction && (await sharedMerges?.isAllowed());
      await (isShared ? sharedMerges!.run(hashes[0]! + session.tables.job.sql, merge) : merge());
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

  async #readHashes(statement: Statement<TableRow<'job', 'dedupe_hash'>>): Promise<string[]> {
    return (await this.#deps.session.read(statement)).map(row => row.dedupe_hash!);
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
      merges.flatMap(({ survivor, patch, raise }) => {
        const changes = patch ?? raise;
        return changes === undefined ? [] : { ...survivor, ...changes, nextRunAt: dateOf(changes.nextRunAt) };
      }),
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

/** How often a key is decided. A holder that has changed has almost always started, so the second round succeeds. */
const maxRounds = 5;
/** The maximum number of jobs that a statement deletes. */
const maxDeleted = 1000;

interface MergedRow extends MergedJob, EventJob {
  readonly row: MergedJobRow;
}

interface Transaction {
  readonly run: Run;
  readonly tables: Tables;
  readonly dialect: SqlDialect;
  /** Collects the deleted jobs that are members of a batch. A mergeable job has no children. */
  readonly deletedMembers: RowKey[];
}

/**
 * Merges the jobs of these `dedupe` keys in an open transaction. Awaiting jobs are locked, but holders are not: a locked
 * job that is due would make executors back off. So a claim may start a holder at any time, and a replaced one is
 * deleted only if its revision is unchanged.
 */
async function mergeKeys(
  transaction: Transaction,
  hashes: readonly string[],
  now: () => Micros,
): Promise<Array<Merge<MergedRow>>> {
  const { run, tables, dialect } = transaction;
  const pending = new Map<string, MergedRow[]>();
  for (const row of await run(dialect.merge.lockAwaiting(tables, hashes))) {
    const jobs = pending.get(row.dedupe_hash!) ?? [];
    jobs.push(toMergedRow(row));
    pending.set(row.dedupe_hash!, jobs);
  }

  const merges: Array<Merge<MergedRow>> = [];
  for (let round = 1; pending.size > 0 && round <= maxRounds; round++) {
    const rows = await run(holdersOfKeys(tables, [...pending.keys()]));
    const holders = new Map(rows.map(row => [row.unique_hash, toMergedRow(row)]));
    const decided = [...pending].map(
      ([hash, awaiting]) => [hash, mergeOf(awaiting, holders.get(hash), now())] as const,
    );
    const replaced = decided.flatMap(([, { replacedHolder }]) => replacedHolder ?? []);
    const changed = new Set(await deleteUnchanged(transaction, replaced));

    for (const [hash, merge] of decided) {
      if (merge.replacedHolder === undefined || !changed.has(merge.replacedHolder)) {
        pending.delete(hash);
        merges.push(merge);
      }
    }
  }

  await apply(transaction, merges);
  return merges;
}

/** @throws UpdateRefusedError if a trigger or a row policy discards the write of a locked job */
async function apply(transaction: Transaction, merges: ReadonlyArray<Merge<MergedRow>>): Promise<void> {
  const duplicates = merges.flatMap(merge => merge.duplicates);
  const [refused] = [
    ...(await deleteUnchanged(transaction, duplicates)),
    ...(await patchSurvivors(transaction, merges)),
  ];
  if (refused !== undefined) {
    throw new UpdateRefusedError({ scope: refused.scope, id: refused.id });
  }

  const { run, tables } = transaction;
  for (const { survivor, raise } of merges) {
    if (raise !== undefined) await run(raiseJob(tables, [survivor.row.scope_hash, survivor.id], raise));
  }
}

/** @returns the jobs that weren't deleted */
async function deleteUnchanged(
  { run, tables, dialect, deletedMembers }: Transaction,
  jobs: readonly MergedRow[],
): Promise<MergedRow[]> {
  const left: MergedRow[] = [];
  for (const slice of slicesOf(jobs, maxDeleted)) {
    const seen = slice.map(({ row, id, revision }) => ({ scope_hash: row.scope_hash, id, revision }));
    const deleted = await run(dialect.merge.deleteUnchanged(tables, seen));
    deletedMembers.push(...deleted.filter(row => row.is_parent).map(row => [row.scope_hash, row.id] as const));
    left.push(...without(slice, deleted));
  }

  return left;
}

/** @returns the survivors that should have been written, but weren't */
async function patchSurvivors(
  { run, tables, dialect }: Transaction,
  merges: ReadonlyArray<Merge<MergedRow>>,
): Promise<MergedRow[]> {
  const patched = merges.filter(({ patch }) => patch !== undefined);
  const changes = patched.map(({ survivor: { row }, patch }) => ({
    row,
    job: { ...patch, heldKey: patch!.state === 'queued' ? row.dedupe_hash : null },
  }));
  const takers = changes.filter(({ job }) => job.heldKey !== null).map(({ row }) => row);
  if (takers.length > 0 && dialect.merge.beforeTakingKeys !== undefined) {
    await run(dialect.merge.beforeTakingKeys(tables, takers));
  }
  const written = changes.length === 0 ? [] : await dialect.writeJobs(run, tables, patchBatch(changes), true);

  return without(
    patched.map(({ survivor }) => survivor),
    written,
  );
}

function without(jobs: readonly MergedRow[], written: readonly JobKeyRow[]): MergedRow[] {
  const keys = new Set(written.map(rowKey));
  return jobs.filter(({ row }) => !keys.has(rowKey(row)));
}

function toMergedRow(row: MergedJobRow): MergedRow {
  return {
    row,
    scope: row.scope,
    id: row.id,
    name: row.name,
    version: row.version,
    queue: row.queue,
    priority: Number(row.priority),
    dedupe: storedDedupeOf(row.dedupe),
    state: row.state,
    attemptCount: Number(row.attempt_count),
    failureReason: row.failure_reason,
    revision: Number(row.revision),
    createdAt: Number(row.created_at),
    nextRunAt: Number(row.next_run_at),
    retryUntil: numberOrNull(row.retry_until),
  };
}
