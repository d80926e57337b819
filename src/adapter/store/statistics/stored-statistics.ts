import type { Micros } from '../../../core/basics/time.ts';
import type { PeriodCounts } from '../../../core/contracts/queries/statistics-queries.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import {
  pruneStatistics,
  readStatistics,
  toPeriodCounts,
  writeStatistics,
} from '../../sql/statistics/statistics-rows.ts';
import type { StoreParts } from '../store-parts.ts';

const readAtOnce = 500;

/** The attempt statistics that executors store. */
export class StoredStatistics {
  readonly #parts: Pick<StoreParts, 'session'>;

  constructor(parts: Pick<StoreParts, 'session'>) {
    this.#parts = parts;
  }

  async write(counts: PeriodCounts): Promise<void> {
    const { write, tables } = this.#parts.session;
    await write(writeStatistics(tables, counts));
  }

  async read(from: Micros, before: Micros): Promise<PeriodCounts[]> {
    const { read, tables } = this.#parts.session;
    const found: PeriodCounts[] = [];

    for (let after = { since: from, executorId: '' }, isMore = true; isMore;) {
      const rows = await read(readStatistics(tables, after, before, readAtOnce));
      found.push(...rows.map(toPeriodCounts));
      after = found.at(-1) ?? after;
      isMore = rows.length === readAtOnce;
      await nextTurn();
    }

    return found;
  }

  async prune(before: Micros, limit: number): Promise<number> {
    const { write, tables } = this.#parts.session;
    return (await write(pruneStatistics(tables, before, limit))).length;
  }
}
