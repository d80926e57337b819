import { listedName } from '../../core/job/steps.ts';
import type { BatchCounts, TimelineEntry } from '../../index.ts';
import { numberText } from './format.ts';

/** A step's kind, named after the handler's call. */
export function kindText({ kind, total }: TimelineEntry): string {
  if (kind === 'signal' && total > 0) {
    return `signal, round ${numberText(total)}`;
  }

  return kind === 'cursor' ? 'iteration' : kind;
}

export function stepStateText({ kind, status, deadline, valueText, counts }: TimelineEntry): string {
  switch (status) {
    case 'failed':
    case 'retrying':
      return status;
    case 'open':
      if (kind === 'step') return 'interrupted';
      return deadline === null ? 'started' : 'waiting';
    case 'sent':
      return 'unread';
    case 'done':
      if (counts !== null && counts.succeeded < counts.total) return 'incomplete';
      if (kind !== 'signal' || valueText !== null) return 'done';
      return deadline === null ? 'rejected' : 'timed out';
  }
}

/** How far an iteration or a batch has come; null for other kinds. */
export function stepProgressText({ kind, counts, total }: TimelineEntry): string | null {
  if (counts !== null) {
    return countsText(counts);
  }

  return kind === 'cursor' ? `${numberText(total)} ${total === 1 ? 'page' : 'pages'}` : null;
}

/** `7 of 10 succeeded, 1 failed, 2 pending`. */
function countsText(counts: BatchCounts): string {
  const others = (['failed', 'cancelled', 'pending'] as const)
    .filter(state => counts[state] > 0)
    .map(state => `${numberText(counts[state])} ${state}`);

  return [`${numberText(counts.succeeded)} of ${numberText(counts.total)} succeeded`, ...others].join(', ');
}

/** From its first start to its end, including the waits between its attempts; null if it hasn't ended. */
export function stepDurationMs({ startedAt, endedAt }: TimelineEntry): number | null {
  return endedAt === null ? null : Math.max(0, endedAt.getTime() - startedAt.getTime());
}

/** What a redo of this step's name runs again. */
export function redoneText(step: TimelineEntry, all: readonly TimelineEntry[]): string {
  const others = all.filter(each => each !== step && each.isStored && listedName(each.name) === step.name).length;
  return others === 0 ? 'the step' : `the step and ${numberText(others)} more of its name with a suffix`;
}

/** Accompanies advice to redo a failed step, which would otherwise ship an order that was refunded. */
export const compensationWarning =
  'If the job has compensated for the failure, such as with a refund, enqueue a new job instead: a redo does not undo that.';
