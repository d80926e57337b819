import { slicesOf } from '../../../core/basics/slices.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { UpdateRefusedError } from '../../../core/contracts/control-errors.ts';
import type { EventJob } from '../../../core/events/events.ts';
import { storedDedupeOf } from '../../../core/job/dedupe.ts';
import type { JobState } from '../../../core/job/states.ts';
import { mergeOf, type Merge, type MergedJob } from '../../../core/transitions/merge.ts';
import { holdersOfKeys } from '../../sql/dedupe.ts';
import type { JobKeyRow, SqlDialect } from '../../sql/dialect.ts';
import { patchBatch } from '../../sql/job-patch.ts';
import { numberOrNull, rowKey, type RowKey } from '../../sql/job-row.ts';
import type { Row, Run } from '../../sql/statement.ts';
import type { Tables } from '../../sql/tables.ts';

/** How often a key is decided. A holder that has changed has almost always started, so the second round succeeds. */
const maxRounds = 5;
/** The maximum number of jobs that a statement deletes. */
const maxDeleted = 1000;

export interface MergedRow extends MergedJob, EventJob {
  readonly priority: number;
  readonly row: JobKeyRow;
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
export async function mergeKeys(
  transaction: Transaction,
  hashes: readonly string[],
  now: () => Micros,
): Promise<Array<Merge<MergedRow>>> {
  const { run, tables, dialect } = transaction;
  const pending = new Map<string, MergedRow[]>();
  for (const row of await run(dialect.merge.lockAwaiting(tables, hashes))) {
    const jobs = pending.get(row.dedupe_hash as string) ?? [];
    jobs.push(toMergedRow(row));
    pending.set(row.dedupe_hash as string, jobs);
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
}

/** @returns the jobs that weren't deleted */
async function deleteUnchanged(
  { run, tables, dialect, deletedMembers }: Transaction,
  jobs: readonly MergedRow[],
): Promise<MergedRow[]> {
  const left: MergedRow[] = [];
  for (const slice of slicesOf(jobs, maxDeleted)) {
    const seen = slice.map(({ row, id, revision }) => ({ scope_hash: row.scope_hash, id, revision }));
    const deleted = (await run(dialect.merge.deleteUnchanged(tables, seen))) as JobKeyRow[];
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
    job: { ...patch, heldKey: patch!.state === 'queued' ? (row.dedupe_hash as string) : null },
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

function toMergedRow(row: Row): MergedRow {
  return {
    row: row as JobKeyRow,
    scope: row.scope as string,
    id: row.id as string,
    name: row.name as string,
    version: row.version as string,
    queue: row.queue as string,
    priority: Number(row.priority),
    dedupe: storedDedupeOf(row.dedupe),
    state: row.state as JobState,
    attemptCount: Number(row.attempt_count),
    revision: Number(row.revision),
    createdAt: Number(row.created_at),
    nextRunAt: Number(row.next_run_at),
    retryUntil: numberOrNull(row.retry_until),
  };
}
