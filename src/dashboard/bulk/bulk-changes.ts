import type { BoundedCount, BulkAnswer, JobState } from '../../index.ts';
import { maxBatchSize, type BulkTarget, type BulkPlan } from './bulk-plan.ts';
import { deadLetterFilter } from '../queries/list-filter.ts';
import type { Context } from '../pages/page.ts';
import type { BulkName } from '../components/job/bulk-buttons.ts';

export interface BulkCounts extends BoundedCount {
  readonly byState: Readonly<Partial<Record<JobState, number>>>;
}

export async function countsOf(context: Context, { name, targets }: BulkPlan): Promise<BulkCounts> {
  const all = { count: 0, isMore: false, byState: {} as Partial<Record<JobState, number>> };
  for (const { scope, filter } of targets) {
    for (const state of filter.states ?? []) {
      const { count, isMore } = await countOf(context, name, { scope, filter: { ...filter, states: [state] } });
      all.byState[state] = (all.byState[state] ?? 0) + count;
      all.count += count;
      all.isMore ||= isMore;
    }
  }

  return all;
}

/**
 * Counts the jobs that the action would change: exactly, or at least up to `maxBatchSize` (1,000). `authorized.count()`
 * scans a limited number of rows, so it stops early when few of very many jobs match. The action doesn't stop early,
 * and must never change more jobs than the confirmation page showed, so in that case a dry run counts the jobs.
 */
async function countOf(context: Context, name: BulkName, target: BulkTarget): Promise<BoundedCount> {
  const counted = await context.authorized.count(target.scope, target.filter);
  // The action skips running jobs whose cancellation was already requested, but the count includes them.
  const mayDiffer = target.filter.states?.includes('running') || (counted.isMore && counted.count < maxBatchSize);
  if (!mayDiffer) {
    return counted;
  }

  const { affected } = await applyBulkAction(context, name, target, { preview: true });
  return { count: affected, isMore: affected === maxBatchSize };
}

export async function applyBulkAction(
  { authorized, access }: Context,
  name: BulkName,
  { scope, filter }: BulkTarget,
  { preview = false } = {},
): Promise<BulkAnswer> {
  const options = { limit: maxBatchSize, actor: access.actor, preview };
  const api = scope === null ? authorized.allScopes() : authorized.in(scope);

  switch (name) {
    case 'bulk-retry':
      return api.deadLetters.resurrect(deadLetterFilter(filter), { ...options, children: true });
    case 'bulk-cancel':
      return 'admin' in api ? api.admin.cancelAll(filter, options) : api.cancelAll(filter, options);
    case 'bulk-purge':
      return 'admin' in api || filter.group !== undefined
        ? api.deadLetters.purge(deadLetterFilter(filter), options)
        : api.purge(filter, options);
  }
}
