import type { ResolvedRetention } from '../../core/attempts/retention.ts';
import { microsOfMs } from '../../core/basics/time.ts';
import type { AuditQueries } from '../../core/contracts/audit-queries.ts';
import type { IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { StatisticsQueries } from '../../core/contracts/queries/statistics-queries.ts';
import { nextTurn } from '../../core/loops/next-turn.ts';
import { PruneBatches } from '../../core/loops/prune-batches.ts';
import type { ClockCheck, TrustedTime } from './clock-check.ts';
import { turnBudget } from './pruner.ts';

const statisticsKeptMs = 7 * 86_400_000;

export interface AuxiliaryPrunerParts {
  readonly store: Pick<AuditQueries & StatisticsQueries, 'pruneAudit' | 'pruneStatistics'>;
  readonly idempotency: Pick<IdempotencyStore, 'pruneKeys'>;
  readonly retention: ResolvedRetention;
  readonly clockCheck: Pick<ClockCheck, 'trustedTime'>;
}

/**
 * Prunes idempotency keys, statistics and the audit trail. Each method returns false if rows may be left to prune, so
 * that it should run again soon.
 */
export class AuxiliaryPruner {
  readonly #parts: AuxiliaryPrunerParts;
  readonly #keys = new PruneBatches();
  readonly #statistics = new PruneBatches();
  readonly #audit = new PruneBatches();

  constructor(parts: AuxiliaryPrunerParts) {
    this.#parts = parts;
  }

  /**
   * Prunes expired `job.once()` keys. The store reads the clock itself, so this does nothing until `ClockCheck` has
   * confirmed that the clock isn't ahead (`isNow`).
   */
  pruneKeys(stopping: AbortSignal): Promise<boolean> {
    const { idempotency } = this.#parts;
    return this.#prune(this.#keys, stopping, async ({ isNow }, limit) => (isNow ? idempotency.pruneKeys(limit) : 0));
  }

  /** Prunes statistics after a week, and the audit trail after its retention period. */
  async pruneHistory(stopping: AbortSignal): Promise<boolean> {
    const { store, retention } = this.#parts;
    const { audit } = retention;

    const areStatisticsDone = await this.#prune(this.#statistics, stopping, async ({ at }, limit) => {
      return (await store.pruneStatistics?.(at - microsOfMs(statisticsKeptMs), limit)) || 0;
    });
    const isAuditDone = await this.#prune(this.#audit, stopping, async ({ at }, limit) => {
      return audit === null ? 0 : ((await store.pruneAudit?.(at - microsOfMs(audit), limit)) ?? 0);
    });

    return areStatisticsDone && isAuditDone;
  }

  async #prune(
    batches: PruneBatches,
    stopping: AbortSignal,
    prune: (time: TrustedTime, limit: number) => Promise<number>,
  ): Promise<boolean> {
    for (const hasTime = turnBudget(); hasTime() && !stopping.aborted; await nextTurn()) {
      const time = await this.#parts.clockCheck.trustedTime();
      if (time === null || !(await batches.next(limit => prune(time, limit)))) {
        return time?.isNow ?? false;
      }
    }

    return false;
  }
}
