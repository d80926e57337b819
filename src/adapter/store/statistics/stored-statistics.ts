import type { Micros } from '../../../core/basics/time.ts';
import type { PeriodCounts } from '../../../core/contracts/queries/statistics-queries.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { pruneStatistics, readStatistics, toPeriodCounts, writeStatistics } from '../../sql/statistics.ts';
import type { StoreDeps } from '../store-deps.ts';

const readBatchSize = 500;

/** Writes, reads and prunes the job attempt counters, which are stored per executor and time period. */
export class StoredStatistics {
  readonly #deps: Pick<StoreDeps, 'session'>;

  constructor(deps: Pick<StoreDeps, 'session'>) {
    this.#deps = deps;
  }

  async write(counts: PeriodCounts): Promise<void> {
    const { write, tables } = this.#deps.session;
    await write(writeStatistics(tables, counts));
  }

  async read(from: Micros, before: Micros): Promise<PeriodCounts[]> {
    const { read, tables } = this.#deps.session;
    const found: PeriodCounts[] = [];

    for (let after = { since: from, executorId: '' }, isMore = true; isMore;) {
      const rows = await read(readStatistics(tables, after, before, readBatchSize));
      found.push(...rows.map(toPeriodCounts));
      after = found.at(-1) ?? after;
      isMore = rows.length === readBatchSize;
      await nextTurn();
    }

    return found;
  }

  async prune(before: Micros, limit: number): Promise<number> {
    const { write, tables } = this.#deps.session;
    return (await write(pruneStatistics(tables, before, limit))).length;
  }
}
