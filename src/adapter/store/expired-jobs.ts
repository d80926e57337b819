import type { PrunePolicy } from '../../core/contracts/prune-policy.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import { isRowRejected } from '../sql/database-errors.ts';
import type { Prunable } from '../sql/dialect.ts';
import type { Session } from '../sql/session.ts';
import { expiredKeys, type ExpiredPage, type ExpiredRow } from '../sql/retention.ts';
import { sql, type Statement } from '../sql/statement.ts';

type Page = ExpiredPage & { readonly condition: Statement };

/** Bounds the failed statements of one call when the database refuses to delete most rows. */
const maxRefusals = 100;

/**
 * Deletes jobs whose retention has ended. An application's foreign key or trigger may reject the deletion of a row.
 * That row would be in every batch and block all pruning, so the others are then deleted by key, one page per call.
 */
export class ExpiredJobs {
  readonly #session: Session;
  readonly #delete: (prunable: Prunable) => Promise<number>;
  /** Per job state, the last row that `#deleteByKey` tried. The next `prune()` continues after it. */
  readonly #positions = new Map<FinishedState, ExpiredRow>();

  constructor(session: Session, deleteJobs: (prunable: Prunable) => Promise<number>) {
    this.#session = session;
    this.#delete = deleteJobs;
  }

  /**
   * @param condition further conditions on the job `j`, each beginning with `and`
   * @returns the number of deleted jobs
   * @throws the error of a rejected row, after deleting other rows, so that it is reported as long as it persists
   */
  async prune({ finishedBefore, limit }: PrunePolicy, condition: Statement): Promise<number> {
    const refusals: unknown[] = [];
    let deleted = 0;

    for (const state of finishedStates) {
      const before = finishedBefore[state];
      if (before === null || deleted >= limit) {
        continue;
      }

      const page = { state, before, limit: limit - deleted, condition };
      try {
        deleted += await this.#delete({ of: 'state', ...page });
        this.#positions.delete(state);
      } catch (error) {
        if (!isRowRejected(error)) {
          throw error;
        }
        refusals.push(error);
        await this.#deleteByKey(page);
      }
    }

    if (refusals.length > 0) {
      throw refusals[0];
    }
    return deleted;
  }

  /** Doubles the batch size after a success and halves it after a rejection. Skips a row that is rejected alone. */
  async #deleteByKey(page: Page): Promise<void> {
    const { read, tables } = this.#session;
    const rows = (await read(expiredKeys(tables, page, this.#positions.get(page.state)))) as ExpiredRow[];
    let tried = 0;

    for (let size = 1, refusals = 0; tried < rows.length && refusals < maxRefusals;) {
      const some = rows.slice(tried, tried + size);
      const isDeleted = await this.#tryDelete(some, page);

      tried += isDeleted || some.length === 1 ? some.length : 0;
      refusals += isDeleted ? 0 : 1;
      size = isDeleted ? size * 2 : Math.ceil(some.length / 2);
    }

    if (tried === rows.length && rows.length < page.limit) {
      this.#positions.delete(page.state);
    } else {
      this.#positions.set(page.state, rows[tried - 1]!);
    }
  }

  async #tryDelete(rows: readonly ExpiredRow[], { state, before, condition }: Page): Promise<boolean> {
    const keys = rows.map(({ scope_hash, id }) => [scope_hash, id] as const);

    try {
      // The job may have been retried and have finished again since it was read.
      await this.#delete({
        of: 'keys',
        keys,
        states: [state],
        condition: sql`and (j.finished_at < ${before}) is true ${condition}`,
      });
      return true;
    } catch (error) {
      if (!isRowRejected(error)) {
        throw error;
      }
      return false;
    }
  }
}
