import { dateOf, microsOf, type CreationClock, type Micros } from '../../core/basics/clock.ts';
import { InsertRefusedError, ParentNotFoundError } from '../../core/basics/errors.ts';
import { keyText } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import { compareTexts } from '../../core/basics/text.ts';
import { definedOf, isMergeable, parentMayBeMerged } from '../../core/job/dedupe.ts';
import { parentWontRemain } from '../../core/job/option-checks.ts';
import type { JobSnapshot, StageResult } from '../../core/job/snapshot.ts';
import { hasGeneratedId, type Submission } from '../../core/job/submission.ts';
import {
  assertSameRequest,
  creationTimeOf,
  expiryOfHolder,
  isRefused,
  orderedKeysOf,
  parentsByKey,
  refuseCircle,
  type RequestFields,
} from '../../core/rules/insert-rules.ts';
import { raiseBy } from '../../core/transitions/merge.ts';
import { payloadOfHolder, raiseJob, releaseHolder } from '../sql/dedupe.ts';
import { insertDependencies, missingParents } from '../sql/dependencies.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import {
  jobKeysOf,
  newJobRow,
  rowKey,
  snapshotOfNew,
  toSnapshot,
  type JobKeyRow,
  type NewJobRow,
  type RowKey,
} from '../sql/job-row.ts';
import { deleteJobs, readStored, type HolderRow, type ReadStored, type StoredJobRow } from '../sql/jobs.ts';
import { sql, type Raw, type Run } from '../sql/statement.ts';
import type { Tables } from '../sql/tables.ts';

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
    /** Wraps each insert of jobs that have unique keys, with the hashes of those keys. */
    readonly inTurn?: <T>(hashes: readonly string[], insert: () => Promise<T>) => Promise<T>;
    /** Called with each job that a duplicate has made more urgent, so that executors are notified. Without it, none is. */
    readonly onRaised?: (job: JobSnapshot) => void;
  },
  submissions: readonly Submission[],
  clock: CreationClock,
): Promise<StageResult[]> {
  const orderedKeys = submissions.some(({ limitKey }) => limitKey !== undefined) ? orderedKeysOf(submissions) : [];
  const newest = orderedKeys.length === 0 ? new Map<string, Micros>() : await newestOfKeys(to, orderedKeys);
  const items = deduplicate(submissions, clock, newest, to.recurringIdOf ?? (() => null));
  const distinct = [...items.values()];
  if (submissions.some(({ after }) => after.length > 0)) {
    refuseCircle(submissions);
  }

  try {
    for (const chunk of insertsOf(distinct)) {
      await storeChunk(to, chunk, clock);
    }
    if (distinct.some(isNewChild)) {
      await waitForParents(to, distinct, clock);
    }
    if (to.onRaised !== undefined && distinct.some(isDuplicate)) {
      await raiseHolders(to, distinct, clock.now());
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
      const [now, next] = [clock.now(), clock.next()];
      const createdAt = submission.limitKey === undefined ? next : creationTimeOf(submission, next, newest);
      const row = newJobRow(submission, { now, createdAt }, recurringIdOf(submission));
      items.set(key, { submission, row, result: null });
    } else {
      assertSameRequest(first.submission, submission);
    }
  }

  return items;
}

async function storeChunk(to: Target, chunk: readonly Item[], clock: CreationClock): Promise<void> {
  if (to.dialect.readStored !== undefined) {
    await findRepeated({ ...to, run: to.read ?? to.run }, chunk.filter(mayExist));
  }

  await insertPending(to, chunk);
  if (chunk.some(isDuplicate)) {
    await releaseHolders(to, chunk, clock.now());
    await insertPending(to, chunk);
  }
}

async function insertPending(to: Target, chunk: readonly Item[]): Promise<void> {
  for (let round = 1; chunk.some(isPending); round++) {
    await insert(to, chunk.filter(isPending));
    if (chunk.some(isPending)) {
      await findDuplicates(to, chunk.filter(isPending));
    }

    const refused = chunk.find(isPending);
    if (refused !== undefined && round === maxRounds) {
      throw new InsertRefusedError({ scope: refused.submission.scope, id: refused.submission.id });
    }
  }
}

/**
 * Makes the items pending again whose key is held by a job that is going to expire, or that is refused. The item's
 * definition must refuse it too: during a deployment, the holder is valid for the new release, and both would run.
 */
async function releaseHolders({ run, tables }: Target, items: readonly Item[], now: Micros): Promise<void> {
  for (const item of items.filter(isDuplicate)) {
    const { job } = item.result!;
    const expiry = expiryOfHolder(item.submission, { ...job, nextRunAt: microsOf(job.nextRunAt) }, now);
    const key = [item.row.scope_hash, job.id] as const;
    const [refused] = isRefused(job) ? await run(payloadOfHolder(tables, key, run.currentRead)) : [];
    if (expiry || (refused && definedOf(item.submission.dedupe)?.accepts?.({ ...job, ...refused }) === false)) {
      await run(releaseHolder(tables, key, expiry, now));
      item.result = null;
    }
  }
}

/** Gives waiting jobs the priority and due time of more urgent duplicates. Other duplicates cost no statement or lock. */
async function raiseHolders({ run, tables, onRaised }: Target, items: readonly Item[], now: Micros): Promise<void> {
  for (const ofJob of Map.groupBy(items.toSorted(byLockOrder), ({ result }) => keyText(result!.job)).values()) {
    const [{ row, result }, duplicates] = [ofJob[0]!, ofJob.filter(isDuplicate).map(item => item.submission)];
    const raise = raiseBy(duplicates, result!.job, now);
    if (raise !== undefined && (await run(raiseJob(tables, [row.scope_hash, result!.job.id], raise))).length > 0) {
      const { revision } = result!.job;
      const job = Object.freeze({
        ...result!.job,
        ...raise,
        nextRunAt: dateOf(raise.nextRunAt),
        revision: revision + 1,
      });
      ofJob.forEach(item => (item.result = { ...item.result!, job }));
      onRaised!(job);
    }
  }
}

async function insert({ dialect, run, tables, inTurn }: Target, items: readonly Item[]): Promise<void> {
  const rows = items.map(item => item.row);
  const send = () => dialect.insertJobs(run, tables, rows, items.some(mayExist));
  const hashes = inTurn === undefined ? [] : rows.flatMap(row => row.unique_hash ?? []);
  markCreated(items, await (hashes.length === 0 ? send() : inTurn!(hashes, send)));
}

function markCreated(items: readonly Item[], inserted: readonly JobKeyRow[]): void {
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
      throw (missing.flaw === 'unkept' ? parentWontRemain : parentMayBeMerged)(missing.parent_id);
    }
    if (missing !== undefined) {
      const child = chunk.find(
        ({ row }) => rowKey(row) === rowKey({ scope_hash: missing.scope_hash, id: missing.job_id }),
      )!;
      throw new ParentNotFoundError({ scope: child.submission.scope, id: child.submission.id }, missing.parent_id);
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
  const rows = await read(to, jobKeysOf(moved));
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

/** Limits per statement on jobs, payload characters and dependency rows. */
const maxRows = 1000;
const maxCharacters = 16_000_000;
const maxDependencies = 5000;

interface WithRow {
  readonly row: NewJobRow;
}

interface Child {
  readonly submission: { readonly after: readonly string[] };
}

interface Sized {
  readonly row: Pick<NewJobRow, 'payload'>;
}

/**
 * Splits a batch into insert statements. A unique key appears at most once per statement, so that the first job in the
 * batch with that key gets it. Rows are sorted by unique key hash, scope hash and id across the statements, because two
 * batches in opposite orders would deadlock.
 */
function* insertsOf<I extends WithRow>(items: readonly I[]): Generator<I[]> {
  for (const layer of layersOf(items)) {
    yield* chunksOf(layer.sort(byLockOrder));
  }
}

/** Splits jobs into statements by their number and the size of their payloads. */
export function chunksOf<I extends Sized>(items: readonly I[]): Generator<I[]> {
  return chunksBy(items, ({ row }) => row.payload.length, maxCharacters);
}

/** Like `chunksOf`, for jobs that haven't been converted to a `NewJobRow`. */
export function payloadChunksOf<I extends Sized['row']>(jobs: readonly I[]): Generator<I[]> {
  return chunksBy(jobs, ({ payload }) => payload.length, maxCharacters);
}

/** Splits awaiting jobs into statements by the number of jobs and of their parents. */
function childChunksOf<I extends Child>(items: readonly I[]): Generator<I[]> {
  return chunksBy(items, ({ submission }) => submission.after.length, maxDependencies);
}

function* chunksBy<I>(items: readonly I[], weightOf: (item: I) => number, maxWeight: number): Generator<I[]> {
  let chunk: I[] = [];
  let total = 0;

  for (const item of items) {
    const weight = weightOf(item);
    if (chunk.length === maxRows || (chunk.length > 0 && total + weight > maxWeight)) {
      yield chunk;
      chunk = [];
      total = 0;
    }
    chunk.push(item);
    total += weight;
  }

  if (chunk.length > 0) {
    yield chunk;
  }
}

/** Groups items into layers: the first item of every unique key, the second item of every key, and so on. */
function layersOf<I extends WithRow>(items: readonly I[]): I[][] {
  const depths = new Map<string, number>();
  const layers: I[][] = [];

  for (const item of items) {
    const { unique_hash: hash } = item.row;
    const depth = hash === null ? 0 : (depths.get(hash) ?? 0);
    if (hash !== null) {
      depths.set(hash, depth + 1);
    }
    (layers[depth] ??= []).push(item);
  }

  return layers;
}

function byLockOrder({ row: a }: WithRow, { row: b }: WithRow): number {
  return (
    compareTexts(a.unique_hash ?? '', b.unique_hash ?? '') ||
    compareTexts(a.scope_hash, b.scope_hash) ||
    compareTexts(a.id, b.id)
  );
}

interface Item {
  readonly submission: Submission;
  readonly row: NewJobRow;
  result: StageResult | null;
}

interface Source {
  readonly dialect: SqlDialect;
  readonly tables: Tables;
  readonly run: Run;
}

function isPending(item: Item): boolean {
  return item.result === null;
}

function isDuplicate({ result }: Item): boolean {
  return result?.matched === 'uniqueKey';
}

function mayExist({ submission, row }: Item): boolean {
  return !hasGeneratedId(submission) || row.unique_hash !== null;
}

/** Finds the jobs whose ids or unique keys kept these items from being inserted, even outside the snapshot. */
async function findDuplicates(from: Source, items: readonly Item[]): Promise<void> {
  const { currentRead } = from.run;

  matchIds(items, await read(from, jobKeysOf(items.map(({ row }) => row)), currentRead));

  const holders = await readHolders(from, from.dialect.readStored ?? readStored, items.filter(isPending), currentRead);
  const [outdated, current] = [holders.filter(job => job.may_be_outdated), holders.filter(job => !job.may_be_outdated)];
  matchUniqueKeys(items, current);
  await insertIfReleased(from, items, outdated);
  matchUniqueKeys(items, outdated);
}

/** Inserts the items whose unique keys these jobs hold only in the snapshot, because they have finished since. */
async function insertIfReleased(to: Source, items: readonly Item[], holders: readonly HolderRow[]): Promise<void> {
  const hashes = new Set(holders.map(job => job.unique_hash));
  const held = items.filter(item => isPending(item) && hashes.has(item.row.unique_hash));
  if (held.length === 0) {
    return;
  }

  const rows = held.map(({ row }) => row);
  await to.run(to.dialect.oldSnapshots!.insertIfReleased(to.tables, rows));
  markCreated(held, await read(to, jobKeysOf(rows)));
}

/** Finds repeated submissions before the insert, which on InnoDB would lock the stored job until the commit. */
async function findRepeated(from: Source, items: readonly Item[]): Promise<void> {
  const holders = await readHolders(from, from.dialect.readStored!, items);
  const held = new Set(holders.map(job => job.unique_hash));
  const suspects = items.filter(({ submission, row }) => !hasGeneratedId(submission) || held.has(row.unique_hash));
  const stored = await read(from, jobKeysOf(suspects.map(({ row }) => row)));
  matchIds(items, await confirmed(from, stored, 'created_at'));

  const wanted = new Set<unknown>(items.filter(isPending).map(({ row }) => row.unique_hash));
  const needed = holders.filter(job => wanted.has(job.unique_hash));
  matchUniqueKeys(items, await confirmed(from, needed, 'unique_hash'));
}

/**
 * Checks jobs from an old snapshot, which may have finished or been deleted since. It rereads with a lock only those
 * whose committed `column` differs.
 */
async function confirmed<C extends 'created_at' | 'unique_hash', R extends JobKeyRow & Record<C, unknown>>(
  from: Source,
  jobs: R[],
  column: C,
) {
  const { dialect, tables, run } = from;
  if (run.readCommitted === undefined || jobs.length === 0) {
    return jobs;
  }

  const committed = (await run.readCommitted(dialect.readStored!.byKey(tables, jobKeysOf(jobs)))) ?? [];
  const latest = new Map(committed.map(job => [rowKey(job), job[column]]));
  const isCurrent = (job: R) => latest.get(rowKey(job)) === job[column];

  // By primary key: a settlement locks that before the unique index, and would deadlock with the opposite order.
  const stale = jobKeysOf(jobs.filter(job => !isCurrent(job)));
  const others = stale.length === 0 ? [] : await run(dialect.readStored!.byKey(tables, stale, run.currentRead));
  return [...jobs.filter(isCurrent), ...others];
}

async function read({ dialect, tables, run }: Source, keys: readonly RowKey[], lock?: Raw): Promise<StoredJobRow[]> {
  return keys.length === 0 ? [] : run((dialect.readStored ?? readStored).byKey(tables, keys, lock));
}

async function readHolders<More>(
  { dialect, tables, run }: Source,
  reads: ReadStored<More>,
  items: readonly Item[],
  lock?: Raw,
): Promise<Array<HolderRow & More>> {
  const rows = items.map(({ row }) => row).filter(row => row.unique_hash !== null);

  return rows.length === 0 ? [] : run(reads.holdersOf(tables, rows, dialect.oldSnapshots?.column, lock));
}

function matchIds(items: readonly Item[], stored: readonly StoredJobRow[]): void {
  const holders = new Map(stored.map(row => [rowKey(row), row]));

  for (const item of items) {
    const holder = holders.get(rowKey(item.row));
    if (holder !== undefined) {
      const job = toSnapshot(holder);
      assertSameRequest({ ...job, ...requestFieldsOf(holder, job) }, item.submission);
      item.result = { job, created: false, matched: 'identity' };
    }
  }
}

function matchUniqueKeys(items: readonly Item[], stored: readonly HolderRow[]): void {
  const holders = new Map(stored.filter(row => row.unique_hash !== null).map(row => [row.unique_hash, row]));

  for (const item of items.filter(isPending)) {
    const holder = holders.get(item.row.unique_hash);
    if (holder !== undefined) {
      item.result = { job: toSnapshot(holder), created: false, matched: 'uniqueKey' };
    }
  }
}

/** The stored payload and queue to compare a resubmission with: the original queue, as an operator may move a job. */
function requestFieldsOf(row: StoredJobRow, { queue }: JobSnapshot): Pick<RequestFields, 'payload' | 'queue'> {
  return { payload: row.payload, queue: row.initial_queue ?? queue };
}

const keysPerStatement = 500;

/** Reads the creation time of the newest job that holds each of these ordered keys, before more are inserted. */
export async function newestOfKeys(
  { dialect, tables, run }: { readonly dialect: SqlDialect; readonly tables: Tables; readonly run: Run },
  keys: readonly string[],
): Promise<Map<string, Micros>> {
  if (dialect.hasOneWriter) {
    // Take the write lock: a transaction that reads first can't write once another process has written.
    await run(sql`delete from ${tables.job} where 1 = 0`);
  }

  const newest = new Map<string, Micros>();
  for (const slice of slicesOf(keys, keysPerStatement)) {
    for (const { limit_key: key, created_at: createdAt } of await run(dialect.keys.newestOfLimitKeys(tables, slice))) {
      if (createdAt !== null) newest.set(key!, Math.max(Number(createdAt), newest.get(key!) ?? 0));
    }
  }
  return newest;
}
