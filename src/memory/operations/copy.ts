import type { CreationClock } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { CopyRequest, RunAgainResult } from '../../core/contracts/copies.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import { copyFor, copyIdTaken, copyNote } from '../../core/transitions/copy.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { detailsOf, snapshotOf, type StoredJob } from '../tables/rows.ts';
import { parentsStateOf } from './continuations.ts';
import { insertOrGet } from './insert.ts';

/** Inserts a copy of a finished job with its audit entry. Call it inside `atomically()`. */
export function copyJob(
  database: MemoryDatabase,
  key: JobKey,
  request: CopyRequest,
  clock: CreationClock,
): RunAgainResult {
  const original = database.jobs.get(key);
  const existing = database.jobs.get({ ...key, id: request.copyId });
  if (existing === undefined) {
    return original === undefined ? { answer: 'not_found' } : insertCopy(database, original, request, clock);
  }
  if (existing.copyOf !== key.id) {
    throw copyIdTaken(key, request);
  }

  return { answer: 'already_copied', copy: snapshotOf(existing) };
}

function insertCopy(
  database: MemoryDatabase,
  original: StoredJob,
  request: CopyRequest,
  clock: CreationClock,
): RunAgainResult {
  const { id, retryPolicy, failure } = original;
  const parents = parentsStateOf(database, original);
  const copy = copyFor({ ...detailsOf(original), ...limitKeysOf(original), retryPolicy, parents }, request);
  if ('answer' in copy) {
    return copy;
  }

  const { job, created } = insertOrGet(database, [copy], clock, null)[0]!;
  if (!created) {
    return { answer: 'key_held', holder: job };
  }

  const marked = database.jobs.update(database.jobs.get(job)!, {
    copyOf: id,
    failure,
    changedBy: request.actor ?? null,
  });
  database.audit.note(request, copyNote(original, request), clock.now());
  return { answer: 'queued', copy: snapshotOf(marked) };
}
