import type { BoundedCount, BulkAnswer, JobState } from '../index.ts';
import { maxAtOnce, type Part, type Planned } from './bulk-selection.ts';
import { deadLetterFilter } from './list-filter.ts';
import type { Context } from './pages/page.ts';
import type { BulkName } from './parts/bulk-buttons.ts';

export interface Counted extends BoundedCount {
  readonly byState: Readonly<Partial<Record<JobState, number>>>;
}

export async function countsOf(context: Context, { name, parts }: Planned): Promise<Counted> {
  const all = { count: 0, isMore: false, byState: {} as Partial<Record<JobState, number>> };
  for (const { scope, filter } of parts) {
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
 * Counts the jobs that the action would change: exactly, or at least up to one batch. The count query stops early when
 * few of very many jobs match. The action doesn't, and must never change more jobs than the preview showed.
 */
async function countOf(context: Context, name: BulkName, part: Part): Promise<BoundedCount> {
  const counted = await context.reach.count(part.scope, part.filter);
  // The action skips running jobs whose cancellation was already requested, but the count includes them.
  const mayDiffer = part.filter.states?.includes('running') || (counted.isMore && counted.count < maxAtOnce);
  if (!mayDiffer) {
    return counted;
  }

  const { affected } = await change(context, name, part, { preview: true });
  return { count: affected, isMore: affected === maxAtOnce };
}

export async function change(
  { reach, access }: Context,
  name: BulkName,
  { scope, filter }: Part,
  { preview = false } = {},
): Promise<BulkAnswer> {
  const how = { limit: maxAtOnce, actor: access.actor, preview };
  const from = scope === null ? reach.everywhere() : reach.in(scope);

  switch (name) {
    case 'bulk-retry':
      return from.deadLetters.resurrect(deadLetterFilter(filter), { ...how, children: true });
    case 'bulk-cancel':
      return 'admin' in from ? from.admin.cancelAll(filter, how) : from.cancelAll(filter, how);
    case 'bulk-purge':
      return 'admin' in from || filter.group !== undefined
        ? from.deadLetters.purge(deadLetterFilter(filter), how)
        : from.purge(filter, how);
  }
}
