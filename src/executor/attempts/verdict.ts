import type { AbortWhy } from '../../core/attempts/handler.ts';
import type { Outcome } from '../../core/attempts/settlement.ts';

/** How a handler ended, before aborts of its signal (cancel, timeout, shutdown, lost job) are taken into account. */
export type Ending = Extract<Outcome, { readonly kind: 'returned' | 'threw' | 'payload_invalid' | 'result_invalid' }>;

/** How to conclude an attempt. `recover`: the shutdown interrupted it, so the job's `onInterrupt` applies. */
export type Verdict =
  { readonly kind: 'settle'; readonly outcome: Outcome } | { readonly kind: 'recover' } | { readonly kind: 'nothing' };

/**
 * Decides how to conclude an attempt; the checks are in order of precedence. Only the executor's own aborts count,
 * never an error's name, because a handler may throw an unrelated AbortError.
 *
 * @param isSuspended whether the handler ended between two steps, so that a shutdown has interrupted nothing
 */
export function verdictFor(
  aborted: { wasAborted(why: AbortWhy): boolean; signal: AbortSignal; isAbandoned?: boolean },
  ending: Ending,
  isSuspended = false,
): Verdict {
  const threw = ending.kind === 'threw';

  if (aborted.wasAborted('lost')) {
    return { kind: 'nothing' };
  }
  if (ending.kind === 'payload_invalid') {
    return { kind: 'settle', outcome: ending };
  }
  if (aborted.wasAborted('cancelled') && threw) {
    return { kind: 'settle', outcome: { kind: 'cancelled', error: ending.error } };
  }
  if (aborted.wasAborted('timed_out')) {
    const error: unknown = threw ? ending.error : aborted.signal.reason;
    return { kind: 'settle', outcome: { kind: 'timed_out', error, ...(aborted.isAbandoned && { isAbandoned: true }) } };
  }
  if (aborted.wasAborted('stopped') && threw && !isSuspended) {
    return { kind: 'recover' };
  }

  return { kind: 'settle', outcome: ending };
}
