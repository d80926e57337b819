import { checkKnown } from '../../core/basics/known-options.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobFilter } from '../../core/contracts/job-queries.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { checkedActor } from '../actor.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { ChangeMany } from './change-many.ts';
import type { BulkOptions, BulkAnswer } from './bulk-options.ts';
import type { JobLister } from '../../core/contracts/store.ts';

const maxBulk = 1000;
/** Small, because SQLite is synchronous: writing a batch blocks the event loop. */
export const bulkBatch = 250;
export const knownBulkOptions: ReadonlyArray<keyof BulkOptions> = ['limit', 'preview', 'actor', 'onProgress'];

/**
 * Changes matching jobs in batches, newest first, until `limit` are changed or none is left. Each write checks the
 * filter again, so a job that stopped matching after its page was read stays unchanged.
 * @param isChangeable whether a job, as it was read, can be changed; other jobs are skipped
 */
export async function bulk(
  store: JobLister,
  filter: JobFilter,
  options: BulkOptions,
  change: ChangeMany,
  isChangeable: (job: JobSnapshot) => boolean = () => true,
): Promise<BulkAnswer> {
  const { limit, preview, onProgress } = checkedBulk(options);
  const totals = { matched: 0, affected: 0 };
  const left: Array<readonly JobKey[]> = [];

  const changeBatch = async (keys: readonly JobKey[]) => {
    const { affected, unchanged } =
      preview || keys.length === 0 ? { affected: keys.length, unchanged: [] } : await change(keys, filter);
    totals.affected += affected;
    onProgress?.({ ...totals });
    // SQLite is synchronous: yield to the event loop between batches.
    await nextTurn();

    return unchanged;
  };

  let page = await store.list(filter, { after: null, limit: Math.min(limit, bulkBatch) });
  while (page.length > 0 && totals.affected < limit) {
    const next = page.slice(0, limit - totals.affected);
    const changeable = next.map(({ job }) => job).filter(isChangeable);
    totals.matched += next.length;
    // Oldest first within a batch, so that a parent is requeued before its children.
    left.unshift(await changeBatch(changeable.map(({ scope, id }) => ({ scope, id })).reverse()));

    page = page.slice(next.length);
    if (page.length === 0 && totals.affected < limit) {
      page = await store.list(filter, { after: next.at(-1)!.position, limit: bulkBatch });
    }
  }

  // Try the unchanged jobs again: a later batch, of older jobs, may have requeued their parents.
  const again = left.length > 1 && totals.affected > 0 ? left.flat() : [];
  while (again.length > 0 && totals.affected < limit) {
    await changeBatch(again.splice(0, Math.min(bulkBatch, limit - totals.affected)));
  }

  return totals;
}

/** @throws InvalidOptionError naming the option */
export function checkedBulk(options: BulkOptions) {
  const { limit, preview = false, actor, onProgress } = checkKnown(options, knownBulkOptions);
  checkedActor(actor);
  if (limit !== 'all' && !(Number.isInteger(limit) && limit >= 1 && limit <= maxBulk)) {
    throw new InvalidOptionError('limit', "be an integer from 1 to 1,000, or 'all'", limit);
  }
  if (onProgress !== undefined && typeof onProgress !== 'function') {
    throw new InvalidOptionError('onProgress', 'be a function', onProgress);
  }

  return { limit: limit === 'all' ? Infinity : limit, preview, actor, onProgress };
}
