import type { ExpiredJob, LaneExpiry } from '../../core/contracts/expiry.ts';
import { expire } from '../../core/transitions/executor-transitions.ts';
import { lateJobs } from '../sql/expiry.ts';
import type { Continuations } from './continuations.ts';
import type { StoreDeps } from './store-deps.ts';
import { applyTransitions, writtenRows, type FailureJobs } from './transitions.ts';

/** Implements `ExpiringStore.expireLane`. */
export async function expireLane(
  deps: StoreDeps,
  continuations: Continuations,
  failureJobs: FailureJobs,
  request: LaneExpiry,
): Promise<ExpiredJob[]> {
  const { session, clock } = deps;
  const found = await session.read(lateJobs(session.tables, request, clock.now()));
  const { decisions } = await applyTransitions(deps, found, {
    decide: (job, { now }) => expire(job, request.expiry, now),
    primaryKeyOf: row => [row.scope_hash, row.id],
    onConflict: 'skip',
    failureJobs,
    executorId: request.executorId,
  });
  // A child that commits meanwhile touches only running parents, so any of these jobs may have one.
  await continuations.afterChange(writtenRows(decisions).map(row => ({ ...row, is_parent: true })));

  return decisions
    .filter(({ result }) => result === 'failed')
    .map(({ item: { scope, id, next_run_at: dueAt } }) => ({ scope, id, dueAt: Number(dueAt) }));
}
