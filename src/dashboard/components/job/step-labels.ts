import type { BatchCounts, StepSnapshot } from '../../../index.ts';
import { numberText } from '../elements.ts';

/** A step's kind, named after the handler's call. */
export function kindText({ kind }: StepSnapshot): string {
  return kind === 'cursor' ? 'iteration' : kind;
}

export function stepStateText({ kind, state, deadline, valueText }: StepSnapshot): string {
  switch (state) {
    case 'open':
      return deadline === null ? 'started' : 'waiting';
    case 'sent':
      return 'unread';
    case 'done':
      return kind === 'signal' && valueText === null ? 'timed out' : 'done';
  }
}

/** How far an iteration or a batch has come; null for other kinds. */
export function stepProgressText({ kind, counts, total }: StepSnapshot): string | null {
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
