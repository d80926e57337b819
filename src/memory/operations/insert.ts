import { dateOf, type CreationClock, type Micros } from '../../core/basics/clock.ts';
import { ParentNotFoundError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { definedOf, isMergeable, parentMayBeMerged } from '../../core/job/dedupe.ts';
import { parentWontRemain } from '../../core/job/option-checks.ts';
import type { Matched, StageResult } from '../../core/job/snapshot.ts';
import { holdingStates, isFinished } from '../../core/job/states.ts';
import type { Submission } from '../../core/job/submission.ts';
import {
  assertSameRequest,
  creationTimeOf,
  expiryOfHolder,
  isOrdered,
  isRefused,
  parentsByKey,
  refuseCircle,
  type RequestFields,
} from '../../core/rules/insert-rules.ts';
import { raiseBy } from '../../core/transitions/merge.ts';
import { keyOf } from '../tables/table.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';
import { heldKeyOf, newJob, snapshotOf, type StoredJob } from '../tables/rows.ts';
import { mergeKeyOf, raiseJob, resolveJobs } from './continuations.ts';

/**
 * Inserts jobs and then merges them. As with a database, the results show the jobs before the merge.
 *
 * @param onInserted called between the two steps
 */
export function submitJobs(
  database: MemoryDatabase,
  submissions: readonly Submission[],
  clock: CreationClock,
  onInserted: (results: readonly StageResult[]) => void = () => {},
): StageResult[] {
  const results = database.atomically(() =>
    raiseHolders(database, submissions, insertOrGet(database, submissions, clock, null), clock.now()),
  );
  onInserted(results);

  const mergeable = submissions.filter(isMergeable);
  if (mergeable.length > 0) {
    database.atomically(() => mergeable.forEach(submission => mergeKeyOf(database, submission, clock.now())));
  }
  return results;
}

/**
 * Inserts the submissions, or returns the existing jobs with the same identity (scope and id) or unique key. Results
 * are in input order. Call it inside `atomically()`.
 */
export function insertOrGet(
  database: MemoryDatabase,
  submissions: readonly Submission[],
  clock: CreationClock,
  recurringId: string | null,
): StageResult[] {
  assertSameRequests(submissions);
  refuseCircle(submissions);

  const newest = newestOfKeys(database, submissions);
  const met = submissions.map(submission => insertOrMatch(database, submission, clock, newest, recurringId));
  for (const [child, parents] of parentsByKey(
    met.map(({ key, matched }, index) => ({ submission: submissions[index]!, job: key, matched })),
  )) {
    database.jobs.waitFor(database.jobs.get(child)!, parents);
  }
  const created = met.filter(({ matched }) => matched === 'none').map(({ key }) => key);
  created.forEach(key => assertParentsExist(database, key));
  // Queue or cancel the new jobs whose parents have already finished. Emit no events for that: the caller never sees
  // these jobs as `awaiting`.
  resolveJobs(database, created, Infinity, clock.now(), () => {});

  return met.map(({ key, matched }) =>
    Object.freeze({ job: snapshotOf(database.jobs.get(key)!), created: matched === 'none', matched }),
  );
}

/** Gives waiting jobs the priority and due time of more urgent duplicates, and returns the results with those. */
export function raiseHolders(
  database: MemoryDatabase,
  submissions: readonly Submission[],
  results: readonly StageResult[],
  now: Micros,
): StageResult[] {
  for (const [index, { job, matched }] of results.entries()) {
    const holder = matched === 'uniqueKey' ? database.jobs.get(job) : undefined;
    if (holder !== undefined && !isFinished(holder.state)) {
      raiseJob(database, holder, raiseBy([submissions[index]!], snapshotOf(holder), now));
    }
  }

  return results.map(result => {
    const job = database.jobs.get(result.job);
    return job && job.revision !== result.job.revision ? Object.freeze({ ...result, job: snapshotOf(job) }) : result;
  });
}

/** The job that holds the key of a new one. One that is going to expire, or is refused, gives the key up instead. */
export function holderFor(
  { jobs }: MemoryDatabase,
  job: Pick<Submission, 'dedupe'>,
  heldKey: string | null,
  now: Micros,
): StoredJob | undefined {
  const holder = heldKey === null ? undefined : jobs.holderOf(heldKey);
  const refused = holder && isRefused(holder) && { ...holder, payload: holder.payloadOverride ?? holder.payload };
  const isUnfit = refused && definedOf(job.dedupe)?.accepts?.(refused) === false;
  if (holder === undefined || !(isUnfit || expiryOfHolder(job, holder, now))) {
    return holder;
  }

  jobs.update(holder, { heldKey: null });
  return undefined;
}

/** The creation time of the newest unfinished or interrupted job of each limit key, if a submission needs it. */
export function newestOfKeys({ jobs }: MemoryDatabase, submissions: readonly Submission[]): Map<string, Micros> {
  const newest = new Map<string, Micros>();
  for (const state of submissions.some(isOrdered) ? holdingStates : []) {
    for (const { limitKey, createdAt } of jobs.inState(state)) {
      if (limitKey !== undefined) newest.set(limitKey, Math.max(createdAt, newest.get(limitKey) ?? -1));
    }
  }

  return newest;
}

interface Match {
  readonly key: JobKey;
  readonly matched: Matched;
}

/** Inserts a job or returns the existing match. The identity is checked before the unique key. */
function insertOrMatch(
  database: MemoryDatabase,
  submission: Submission,
  clock: CreationClock,
  newest: Map<string, Micros>,
  recurringId: string | null,
): Match {
  const { scope, id } = submission;
  const stored = database.jobs.get(submission);
  if (stored !== undefined) {
    assertSameRequest(requestOf(stored), submission);
    return { key: stored, matched: 'identity' };
  }

  const holder = holderFor(database, submission, heldKeyOf(submission), clock.now());
  if (holder !== undefined) {
    return { key: holder, matched: 'uniqueKey' };
  }

  const times = { now: clock.now(), createdAt: creationTimeOf(submission, clock.next(), newest) };
  database.jobs.insert(newJob(submission, times, recurringId));
  return { key: { scope, id }, matched: 'none' };
}

/**
 * Rejects conflicting submissions within one call, even if neither is stored because the first matches a unique key.
 */
function assertSameRequests(submissions: readonly Submission[]): void {
  const firsts = new Map<string, Submission>();

  for (const submission of submissions) {
    const first = firsts.get(keyOf(submission)) ?? submission;
    firsts.set(keyOf(submission), first);
    assertSameRequest(first, submission);
  }
}

function requestOf(job: StoredJob): RequestFields {
  return {
    ...job,
    queue: job.initialQueue ?? job.queue,
    notBefore: job.notBefore === null ? null : dateOf(job.notBefore),
  };
}

function assertParentsExist(database: MemoryDatabase, { scope, id }: JobKey): void {
  const { after } = database.jobs.get({ scope, id })!;
  const leaving = after.find(parent => database.jobs.get({ scope, id: parent })?.keep === 'nothing');
  if (leaving !== undefined) {
    throw parentWontRemain(leaving);
  }
  const mergeable = after.find(parent => isMergeable(database.jobs.get({ scope, id: parent }) ?? {}));
  if (mergeable !== undefined) {
    throw parentMayBeMerged(mergeable);
  }
  const missing = after.find(parent => !database.jobs.get({ scope, id: parent }));
  if (missing !== undefined) {
    throw new ParentNotFoundError({ scope, id }, missing);
  }
}
