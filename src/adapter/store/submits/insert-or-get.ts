import { InsertRefusedError, ParentNotFoundError } from '../../../core/basics/errors.ts';
import type { CreationClock } from '../../../core/basics/clock.ts';
import { keyText } from '../../../core/basics/job-key.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { isMergeable, parentMayBeMerged } from '../../../core/job/dedupe.ts';
import { parentWontRemain } from '../../../core/job/keep.ts';
import { creationTimeOf, orderedKeysOf } from '../../../core/stores/key-order.ts';
import { parentsByKey } from '../../../core/stores/parents-by-key.ts';
import { refuseCircle } from '../../../core/stores/refuse-circle.ts';
import type { StageResult } from '../../../core/job/snapshot.ts';
import type { Submission } from '../../../core/job/submission.ts';
import {
  checkSameRequest,
  findDuplicates,
  findRepeated,
  isPending,
  keysOf,
  mayExist,
  read,
  type Item,
} from './find-stored.ts';
import { childChunksOf, chunksOf, insertsOf } from './inserts.ts';
import { newestOfKeys } from './newest-of-keys.ts';
import { newJobRow, rowKey, snapshotOfNew, toSnapshot } from '../../sql/job-row.ts';
import type { Run } from '../../sql/statement.ts';
import type { JobKeyRow, SqlDialect } from '../../sql/dialect.ts';
import { deleteJobs } from '../../sql/jobs.ts';
import { insertDependencies, missingParents } from '../../sql/dependencies.ts';
import type { Tables } from '../../sql/tables.ts';

/**
 * The job that holds a unique key may finish between the insert and the read, and the insert is then retried. On a hot
 * key that happens several times in a row. The limit ends the loop if a trigger or a row policy discards the insert.
 */
const maxRounds = 20;

/**
 * Inserts submissions, or returns the existing jobs that hold their ids or unique keys, in input order. On a conflict
 * (a stored job has the id but differs, for example in its payload) it deletes the rows that it inserted and throws, so
 * that none of the batch remains even if the caller commits.
 */
export async function insertOrGet(
  to: {
    readonly dialect: SqlDialect;
    readonly tables: Tables;
    readonly run: Run;
    /** For reads before the insert, if each command of `run` has its own transaction. */
    readonly read?: Run;
    readonly recurringIdOf?: (submission: Submission) => string;
  },
  submissions: readonly Submission[],
  clock: CreationClock,
): Promise<StageResult[]> {
  const orderedKeys = orderedKeysOf(submissions);
  const newest = orderedKeys.length === 0 ? new Map<string, Micros>() : await newestOfKeys(to, orderedKeys);
  const items = deduplicate(submissions, clock, newest, to.recurringIdOf ?? (() => null));
  const distinct = [...items.values()];
  refuseCircle(submissions);

  try {
    for (const chunk of insertsOf(distinct)) {
      await storeChunk(to, chunk);
    }
    if (distinct.some(isNewChild)) {
      await waitForParents(to, distinct, clock);
    }
  } catch (error) {
    await undoInserts(to, distinct);
    throw error;
  }

  return resultsByPosition(submissions, items);
}

type Target = Parameters<typeof insertOrGet>[0];

/**
 * Deduplicates the batch by scope and id.
 *
 * @throws JobIdentityConflictError if the batch has two different requests with the same scope and id
 */
function deduplicate(
  submissions: readonly Submission[],
  clock: CreationClock,
  newest: Map<string, Micros>,
  recurringIdOf: (submission: Submission) => string | null,
): Map<string, Item> {
  const items = new Map<string, Item>();

  for (const submission of submissions) {
    const key = keyText(submission);
    const first = items.get(key);
    if (first === undefined) {
      const times = { now: clock.now(), createdAt: creationTimeOf(submission, clock.next(), newest) };
      const row = newJobRow(submission, times, recurringIdOf(submission));
      items.set(key, { submission, row, result: null });
    } else {
      checkSameRequest(first.submission, submission);
    }
  }

  return items;
}

async function storeChunk(to: Target, chunk: readonly Item[]): Promise<void> {
  if (to.dialect.readStored !== undefined) {
    await findRepeated({ ...to, run: to.read ?? to.run }, chunk.filter(mayExist));
  }

  for (let round = 1; chunk.some(isPending); round++) {
    await insert(to, chunk.filter(isPending));
    await findDuplicates(to, chunk.filter(isPending));

    const refused = chunk.find(isPending);
    if (refused !== undefined && round === maxRounds) {
      throw new InsertRefusedError({ scope: refused.submission.scope, id: refused.submission.id });
    }
  }
}

async function insert({ dialect, run, tables }: Target, items: readonly Item[]): Promise<void> {
  const inserted = await dialect.insertJobs(
    run,
    tables,
    items.map(item => item.row),
    items.some(mayExist),
  );
  const keys = inserted.length === items.length ? null : new Set(inserted.map(rowKey));

  for (const item of keys === null ? items : items.filter(({ row }) => keys.has(rowKey(row)))) {
    item.result = { job: snapshotOfNew(item.row), created: true, matched: 'none' };
  }
}

/** Inserts the dependencies of new jobs and checks their parents' states. Runs after the insert, in its transaction. */
async function waitForParents(
  { dialect, run, tables }: Target,
  items: readonly Item[],
  clock: CreationClock,
): Promise<void> {
  const children = items.filter(isNewChild);
  const parents = parentsByKey(items.map(({ submission, result }) => ({ submission, ...result! })));

  for (const chunk of childChunksOf(children)) {
    const dependencies = chunk.flatMap(({ row, submission }) => {
      return (parents.get(submission) ?? submission.after).map(parentId => [row.scope_hash, row.id, parentId] as const);
    });
    const [missing] = await run(missingParents(tables, dependencies, run.currentRead));
    if (missing?.flaw === 'unkept' || missing?.flaw === 'mergeable') {
      throw (missing.flaw === 'unkept' ? parentWontRemain : parentMayBeMerged)(missing.parent_id as string);
    }
    if (missing !== undefined) {
      const child = chunk.find(
        ({ row }) => rowKey(row) === rowKey({ scope_hash: missing.scope_hash as string, id: missing.job_id as string }),
      )!;
      throw new ParentNotFoundError(
        { scope: child.submission.scope, id: child.submission.id },
        missing.parent_id as string,
      );
    }

    // A manually deleted job with the same id may have left dependency rows behind.
    const keys = chunk.map(({ row }) => [row.scope_hash, row.id] as const);
    await run(dialect.deleteDependencies(tables, keys));
    await run(insertDependencies(tables, dependencies));
  }

  const inserting = { write: run, tables, isTransaction: true };
  for (const chunk of childChunksOf(children)) {
    const keys = chunk.map(({ row }) => [row.scope_hash, row.id] as const);
    const moved = await dialect.resolveJobs(inserting, { of: 'keys', keys, limit: keys.length }, clock.now());
    await readAgain({ dialect, run, tables }, items, moved);
  }
}

/** Rereads jobs whose dependencies were resolved immediately, so that their results show the current state. */
async function readAgain(to: Target, items: readonly Item[], moved: readonly JobKeyRow[]): Promise<void> {
  const rows = await read(to, keysOf(moved));
  if (rows.length === 0) {
    return;
  }

  const jobs = new Map(rows.map(row => [rowKey(row), toSnapshot(row)]));
  for (const item of items) {
    const job = jobs.get(rowKey({ scope_hash: item.row.scope_hash, id: item.result!.job.id }));
    item.result = job === undefined ? item.result : { ...item.result!, job };
  }
}

async function undoInserts({ run, tables, dialect }: Target, items: readonly Item[]): Promise<void> {
  const created = items.filter(({ result }) => result?.created === true);

  try {
    for (const chunk of chunksOf(created)) {
      const keys = chunk.map(({ row }) => [row.scope_hash, row.id] as const);
      await run(dialect.deleteDependencies(tables, keys));
      await run(deleteJobs(tables, keys));
    }
  } catch {
    // The database has aborted the transaction, which also undoes the inserts. The original error is reported.
  }
}

function resultsByPosition(submissions: readonly Submission[], items: ReadonlyMap<string, Item>): StageResult[] {
  if (items.size === submissions.length) {
    return Array.from(items.values(), ({ result }) => Object.freeze(result!));
  }

  const answered = new Set<Item>();

  return submissions.map(submission => {
    const item = items.get(keyText(submission))!;
    const result = answered.has(item) && item.result!.created ? duplicateResult(item.result!) : item.result!;
    answered.add(item);

    return Object.freeze(result);
  });
}

/** A duplicate within the batch is reported as matching the job that the first item created. */
function duplicateResult({ job }: StageResult): StageResult {
  return { job, created: false, matched: 'identity' };
}

function isNewChild({ result, submission }: Item): boolean {
  return result!.created && result!.job.state === 'awaiting' && !isMergeable(submission);
}
