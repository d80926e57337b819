import type { Attempt, AttemptRef, Settlement } from '../../core/contracts/attempt.ts';
import type { Keep } from '../../core/job/keep.ts';
import type { PlacedAttempts } from '../sql/dialect.ts';
import type { Row } from '../sql/session.ts';

/** An attempt that an executor of this process has started. */
export interface HeldAttempt {
  readonly attempt: Attempt;
  readonly executorId: string;
  /** The row id of the job, as returned when the attempt started. */
  readonly place: string;
  readonly keep: Keep;
  /** Whether the queue has a concurrency limit, so that ending the attempt frees capacity. */
  readonly isBelowCap: boolean;
  /** Whether a settlement failed with an error and may have been committed anyway. */
  readonly isInDoubt?: true;
}

/** An in-memory record of the attempts that this process has started, kept until they end. */
export class HeldAttempts {
  readonly #byToken = new Map<string, HeldAttempt>();

  get size(): number {
    return this.#byToken.size;
  }

  /** Call this after the attempt's start is committed. */
  add(held: HeldAttempt): void {
    this.#byToken.set(held.attempt.token, held);
  }

  /** @returns whether this freed capacity in a queue with a concurrency limit */
  remove(attempts: readonly AttemptRef[]): boolean {
    let hasRoom = false;
    for (const { token } of attempts) {
      hasRoom = this.#byToken.get(token)?.isBelowCap || hasRoom;
      this.#byToken.delete(token);
    }

    return hasRoom;
  }

  doubt(attempts: readonly AttemptRef[]): void {
    for (const { token } of attempts) {
      const held = this.#byToken.get(token);
      if (held !== undefined) this.add({ ...held, isInDoubt: true });
    }
  }

  isInDoubt({ token }: AttemptRef): boolean {
    return this.#byToken.get(token)?.isInDoubt ?? false;
  }

  /** Drops all attempts of an executor, once they are lost or have ended. */
  forget(executorId: string): void {
    for (const [token, held] of this.#byToken) {
      if (held.executorId === executorId) this.#byToken.delete(token);
    }
  }

  /** Which of the job's rows to keep if this attempt succeeds without a result. */
  remainsOf({ token }: AttemptRef): Keep {
    const held = this.#byToken.get(token);
    return held === undefined ? 'everything' : remainsOf(held);
  }

  /**
   * Selects the successes without result or progress, grouped by which rows to keep. Returns none if an attempt is
   * settled twice, because the first settlement must win.
   */
  plainSuccesses(settlements: readonly Settlement[]): PlacedAttempts[] {
    const groups = new Map<Keep, { places: string[]; tokens: string[]; remains: Keep }>();
    const seen = new Set<string>();
    for (const settlement of settlements) {
      const { token } = settlement;
      if (seen.size === seen.add(token).size) {
        return [];
      }
      const held = this.#byToken.get(token);
      if (held !== undefined && isPlainSuccess(settlement) && isSame(settlement, held.attempt)) {
        const remains = remainsOf(held);
        const group = groups.get(remains) ?? { places: [], tokens: [], remains };
        groups.set(remains, group);
        group.places.push(held.place);
        group.tokens.push(token);
      }
    }

    return [...groups.values()];
  }
}

/** A job with an earlier failed or interrupted attempt keeps all its rows. */
function remainsOf({ attempt, keep }: HeldAttempt): Keep {
  return attempt.attempt === 1 ? keep : 'everything';
}

export function heldAttempt(attempt: Attempt, row: Row, executorId: string, isBelowCap: boolean): HeldAttempt {
  const place = String(row.place);
  return { attempt, executorId, place, keep: (row.keep as Keep | null) ?? 'everything', isBelowCap };
}

function isPlainSuccess(settlement: Settlement): boolean {
  return settlement.outcome === 'succeeded' && settlement.resultRef === null && settlement.progress === null;
}

function isSame(a: AttemptRef, b: AttemptRef): boolean {
  return a.attempt === b.attempt && a.id === b.id && a.scope === b.scope;
}
