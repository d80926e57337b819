import type { JobOrder, SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import { microsOf, type Micros } from '../../../core/basics/time.ts';
import { finishedStates, isFinished, type FinishedState } from '../../../core/job/states.ts';
import {
  createdAtBound,
  finishedAtBound,
  type InstantRange,
  type SearchTimes,
} from '../../sql/search/search-statements.ts';
import { hasOnly } from '../../sql/search/filters.ts';
import { sql, type Row } from '../../sql/statement.ts';
import { byDueTime } from './due-order.ts';
import type { OrderParts, SearchOrder } from './search-order.ts';

export function searchOrderFor(order: JobOrder, parts: OrderParts): SearchOrder {
  return { created: byCreation, ended: byEnd, due: byDueTime }[order](parts);
}

function byCreation({ session: { read, tables }, statements, filter, matching }: OrderParts): SearchOrder {
  const rangeOf = rangesWithin(filter.createdFrom, filter.createdBefore);
  const isExact = hasOnly(filter, ['createdFrom', 'createdBefore']);
  const conditions = isExact ? nothingElse : matching;

  return {
    isExact,
    read: (after, to, limit) => {
      return read(statements.created(tables, { range: rangeOf(after, to), after, matching: conditions, limit }));
    },
    endOf: async (after, count) => endIn(await read(createdAtBound(tables, rangeOf(after, null), count))),
  };
}

function byEnd({ session: { read, tables }, statements, filter, matching }: OrderParts): SearchOrder {
  const asked = filter.states ?? finishedStates;
  const states = [...new Set(asked.filter((state): state is FinishedState => isFinished(state)))];
  const rangeOf = rangesWithin(filter.finishedFrom, filter.finishedBefore);
  const isExact = hasOnly(filter, ['states', 'finishedFrom', 'finishedBefore']);
  const conditions = isExact ? nothingElse : matching;

  return {
    isExact,
    read: async (after, to, limit) => {
      const part = { range: rangeOf(after, to), after, matching: conditions, limit };
      return states.length === 0 ? [] : read(statements.ended(tables, states, part));
    },
    endOf: async (after, count) => {
      return states.length === 0
        ? null
        : endIn(await read(finishedAtBound(tables, states, rangeOf(after, null), count)));
    },
  };
}

/**
 * No extra conditions, because the range already covers the filter. With the condition repeated, PostgreSQL estimates a
 * single row, and reads and sorts a whole day of finished jobs to return the last thousand.
 */
const nothingElse = sql``;

/** Builds the time ranges of a descending scan, clamped to the filter's bounds. */
function rangesWithin(from: Date | undefined, before: Date | undefined) {
  const earliest = from === undefined ? 0 : microsOf(from);
  const latest = before === undefined ? Number.MAX_SAFE_INTEGER : microsOf(before) - 1;

  return (after: SearchPosition | null, to: SearchTimes | null): InstantRange => {
    return { first: Math.max(earliest, to?.at ?? 0), last: Math.min(latest, after?.at ?? latest) };
  };
}

function endIn([row]: readonly Row[]): SearchTimes | null {
  const end = row?.part_end as Micros | string | null | undefined;
  return end === null || end === undefined ? null : { at: Number(end), createdAt: 0 };
}
