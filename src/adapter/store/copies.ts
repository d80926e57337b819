import { JobIdentityConflictError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { CopyRequest, RunAgainResult } from '../../core/contracts/copies.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import { refuseUnreadable, storedFieldsOf } from '../../core/job/stored-fields.ts';
import { copyFor, copyIdTaken, copyNote, type Original } from '../../core/transitions/copy.ts';
import { markAsCopy } from '../sql/copies.ts';
import { parentsState } from '../sql/dependencies.ts';
import { recordColumns, type RecordRow } from '../sql/job-patch.ts';
import { hashedKey, toSnapshot } from '../sql/job-row.ts';
import { readDetails, toDetails } from '../sql/search/queries.ts';
import { sql, type Run } from '../sql/statement.ts';
import { AuditTrail } from './audit-trail.ts';
import { insertOrGet } from './inserts.ts';
import { withIdleTimeout, type StoreDeps } from './store-deps.ts';

/** Inserts a copy of a finished job with its audit entry. Concurrent calls take turns on the original's row lock. */
export function copyJob(deps: StoreDeps, key: JobKey, request: CopyRequest): Promise<RunAgainResult> {
  const { session, dialect } = deps;

  return withIdleTimeout(session, dialect, async run => {
    const original = await lockOriginal(deps, run, key);
    const [existing] = await run(readDetails(session.tables, hashedKey({ ...key, id: request.copyId })));
    if (existing === undefined) {
      return original === null ? { answer: 'not_found' } : insertCopy(deps, run, original, request);
    }
    if (existing.copy_of !== key.id) {
      throw copyIdTaken(key, request);
    }

    return { answer: 'already_copied', copy: toSnapshot(existing) };
  });
}

async function lockOriginal(
  { session: { tables }, dialect }: StoreDeps,
  run: Run,
  key: JobKey,
): Promise<Original | null> {
  const columns = sql<RecordRow>`${recordColumns}, ${parentsState(tables, dialect.dependenciesBy)} as parents`;
  const [locked] = await dialect.readJobs(run, tables, {
    keys: [hashedKey(key)],
    columns,
    lock: 'wait',
    isFrequent: false,
  });
  const [row] = await run(readDetails(tables, hashedKey(key)));
  if (locked === undefined || row === undefined) {
    return null;
  }

  const stored = storedFieldsOf(row.metadata, row.retry_policy);
  refuseUnreadable(stored);
  const keys = limitKeysOf({ limitKey: row.limit_key, failureLimitKey: locked.failure_limit_key });
  return { ...toDetails(row), ...keys, retryPolicy: stored.retryPolicy, parents: locked.parents };
}

async function insertCopy(
  deps: StoreDeps,
  run: Run,
  original: Original,
  request: CopyRequest,
): Promise<RunAgainResult> {
  const { session, dialect, creationClock } = deps;
  const { tables } = session;
  const copy = copyFor(original, request);
  if ('answer' in copy) {
    return copy;
  }

  // The original's lock doesn't keep a `submit()`, or the copy of another job, from taking the id meanwhile.
  const [inserted] = await insertOrGet({ dialect, tables, run }, [copy], creationClock).catch((error: unknown) => {
    throw error instanceof JobIdentityConflictError ? copyIdTaken(original, request) : error;
  });
  const { job, matched } = inserted!;
  if (matched === 'identity') {
    throw copyIdTaken(original, request);
  }
  if (matched === 'uniqueKey') {
    return { answer: 'key_held', holder: job };
  }

  const changedBy = request.actor ?? null;
  await run(markAsCopy(tables, hashedKey(job), { copyOf: original.id, failure: original.failure, changedBy }));
  await new AuditTrail(deps).note(run, request, [copyNote(original, request)]);
  return { answer: 'queued', copy: Object.freeze({ ...job, changedBy, revision: job.revision + 1 }) };
}
