import type { AttemptRef, Progress, Settlement } from '../../core/contracts/attempt.ts';
import type { SettlementRow } from './dialect.ts';
import { attemptKey } from './job-row.ts';

/** Identifies an attempt in SQL. Job and attempt rows are found by primary key; the fencing token is only compared. */
export type AttemptKeyRow = ReturnType<typeof attemptKey>;

export function settlementRow(settlement: Settlement): SettlementRow {
  return {
    ...attemptKey(settlement),
    outcome: settlement.outcome,
    new_progress: settlement.progress?.value,
    new_message: settlement.progress?.message ?? undefined,
    new_result_ref: settlement.outcome === 'succeeded' ? (settlement.resultRef ?? undefined) : undefined,
    new_reason: 'failureReason' in settlement ? settlement.failureReason : undefined,
    new_error: 'error' in settlement ? (settlement.error ?? undefined) : undefined,
    new_next_run_at: 'nextRunAt' in settlement ? settlement.nextRunAt : undefined,
  };
}

export interface ProgressReportRow extends AttemptKeyRow {
  readonly new_progress: number;
  readonly new_message: string | null;
}

export function progressReportRow(report: AttemptRef & Progress): ProgressReportRow {
  return { ...attemptKey(report), new_progress: report.value, new_message: report.message };
}
