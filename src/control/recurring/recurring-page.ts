import { keyCursorOf, keyOfCursor } from '../cursor.ts';
import {
  occurrencesOf,
  recurringSnapshotOf,
  type OccurrencesOption,
  type RecurringSnapshot,
} from './recurring-snapshot.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { checkedInteger } from '../../core/job/option-checks.ts';
import type { RecurringAdminStore } from '../../core/contracts/store.ts';

/** Pagination of `admin.recurring()`. */
export interface RecurringPageOptions extends OccurrencesOption {
  /** The `next` of the previous page. */
  readonly cursor?: string;
  /** The page size, 1 to 200. @default 50 */
  readonly limit?: number;
}

/** One page of recurring jobs. */
export interface RecurringPage {
  /** Grouped by scope, in a stable but arbitrary order. */
  readonly recurring: readonly RecurringSnapshot[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

const defaultLimit = 50;
const maxLimit = 200;

/** Reads one page of the recurring jobs of all scopes, with the cursor of the next. */
export async function recurringPage(
  store: RecurringAdminStore,
  options: RecurringPageOptions,
  now: Micros,
): Promise<RecurringPage> {
  const { cursor, limit = defaultLimit, ...others } = checkKnown(options, ['cursor', 'limit', 'occurrences']);
  checkedInteger('limit', limit, 1, maxLimit);
  const count = occurrencesOf(others);
  const after = cursor === undefined ? null : keyOfCursor(cursor);
  const listed = await store.pageOfRecurring(after, limit + 1);
  const page = listed.slice(0, limit);

  return Object.freeze({
    recurring: Object.freeze(page.map(job => recurringSnapshotOf(job, now, count))),
    next: listed.length > limit ? keyCursorOf(page.at(-1)!) : null,
  });
}
