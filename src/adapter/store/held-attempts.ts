import { resultIn } from '../../core/attempts/settlement.ts';
import { logIn } from '../../core/contracts/attempt-logs.ts';
import type { Attempt, AttemptRef, Settlement } from '../../core/contracts/attempt.ts';
import type { Micros } from '../../core/basics/clock.ts';
import { isRealKey } from '../../core/job/limit.ts';
import type { Keep } from '../../core/job/option-checks.ts';
import type { Successes, ResultRow } from '../sql/dialect.ts';
import { attemptKey, toAttempt, type StartedRow } from '../sql/job-row.ts';

/** An attempt that an executor of this process has started. */
interface HeldAttempt {
  readonly attempt: Attempt;
  readonly executorId: string;
  /** The database's row id of the job when the attempt started, by which its success is later written. */
  readonly rowId: string;
  readonly keep: Keep;
  /** Whether the queue has a concurrency limit, so that ending the attempt frees capacity. */
  readonly hasConcurrencyLimit: boolean;
  /** The limit key in which ending the attempt makes room. */
  readonly limitKey: string | null;
  /**
   * Whether a settlement (the write of the attempt's outcome) failed with an error and may have been committed anyway.
   */
  readonly isInDoubt?: true;
}

const maxEndedKeys = 50;

/** An in-memory record of the attempts that this process has started, kept until they end. */
export class HeldAttempts {
  readonly #byToken = new Map<string, HeldAttempt>();
  readonly #endedKeys = new Set<string>();

  /** The limit keys of the attempts that ended last. */
  get endedKeys(): ReadonlySet<string> {
    return this.#endedKeys;
  }

  get size(): number {
    return this.#byToken.size;
  }

  /** Records the attempt of a started job's row. Call this after the start is committed. */
  start(
    row: StartedRow,
    { executorId, now, hasRate }: { executorId: string; now: Micros; hasRate?: boolean },
    hasConcurrencyLimit: boolean,
  ): Attempt {
    const attempt = toAttempt(row, now, hasRate);
    const keep = row.keep ?? 'everything';
    const limitKey = isRealKey(row.limit_key) ? row.limit_key : null;
    this.#byToken.set(attempt.token, {
      attempt,
      executorId,
      rowId: String(row.row_id),
      keep,
      hasConcurrencyLimit,
      limitKey,
    });

    return attempt;
  }

  /** @returns whether this freed capacity in a queue with a concurrency limit, or in a limit key */
  remove(attempts: readonly AttemptRef[]): boolean {
    let isFreed = false;
    for (const { token } of attempts) {
      const held = this.#byToken.get(token);
      this.#byToken.delete(token);
      if (held?.limitKey) {
        this.#ended(held.limitKey);
      }
      isFreed ||= held !== undefined && (held.hasConcurrencyLimit || held.limitKey !== null);
    }

    return isFreed;
  }

  #ended(key: string): void {
    this.#endedKeys.delete(key);
    if (this.#endedKeys.add(key).size > maxEndedKeys) {
      const [oldest] = this.#endedKeys;
      this.#endedKeys.delete(oldest!);
    }
  }

  /** Returns a function that undoes a later `remove()` of these attempts. */
  save(attempts: readonly AttemptRef[]): () => void {
    const saved = attempts.flatMap(({ token }) => this.#byToken.get(token) ?? []);
    return () => saved.forEach(held => this.#byToken.set(held.attempt.token, held));
  }

  doubt(attempts: readonly AttemptRef[]): void {
    for (const { token } of attempts) {
      const held = this.#byToken.get(token);
      if (held !== undefined) this.#byToken.set(token, { ...held, isInDoubt: true });
    }
  }

  hasLimitKey({ token }: AttemptRef): boolean {
    return Boolean(this.#byToken.get(token)?.limitKey);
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

  /** What to keep if this attempt succeeds without a result: the job and attempt rows, only the job, or nothing. */
  rowsToKeep({ token }: AttemptRef): Keep {
    const held = this.#byToken.get(token);
    return held === undefined ? 'everything' : rowsToKeep(held);
  }

  /**
   * Selects the successes of attempts held here, in groups that one statement can write (see `Group`). Returns none if
   * `settlements` has two outcomes for one attempt, because the first must win.
   */
  successesAmong(settlements: readonly Settlement[]): Successes[] {
    const groups = new Map<Group, GrowingSuccesses>();
    const seen = new Set<string>();
    for (const settlement of settlements) {
      const { token } = settlement;
      if (seen.size === seen.add(token).size) {
        return [];
      }
      const held = this.#byToken.get(token);
      if (held !== undefined && settlement.outcome === 'succeeded' && isSame(settlement, held.attempt)) {
        const kind = groupOf(settlement, held);
        const group = groups.get(kind) ?? {
          rowIds: [],
          tokens: [],
          keep: kind === 'results' ? 'everything' : kind,
          results: kind === 'results' ? [] : null,
          json: null,
        };
        groups.set(kind, group);
        group.rowIds.push(held.rowId);
        group.tokens.push(token);
        group.results?.push(resultRow(settlement));
        const result = resultIn(settlement);
        if (result !== null) {
          (group.json ??= new Map()).set(token, result);
        }
      }
    }

    return [...groups.values()];
  }
}

interface GrowingSuccesses extends Successes {
  readonly rowIds: string[];
  readonly tokens: string[];
  readonly results: ResultRow[] | null;
  json: Map<string, string> | null;
}

/** A job with an earlier failed or interrupted attempt keeps all its rows. */
function rowsToKeep({ attempt, keep }: HeldAttempt): Keep {
  return attempt.attempt === 1 ? keep : 'everything';
}

type Success = Extract<Settlement, { outcome: 'succeeded' }>;

/**
 * Which successes share a statement: `'results'` for those with a result reference or a final progress to store, and
 * otherwise those with the same `keep` option. A job with a JSON result keeps everything.
 */
type Group = 'results' | Keep;

function groupOf(success: Success, held: HeldAttempt): Group {
  const { resultRef, progress } = success;
  const keep = resultIn(success) === null ? rowsToKeep(held) : 'everything';
  return resultRef !== null || (progress !== null && keep !== 'nothing') ? 'results' : keep;
}

function resultRow(success: Success): ResultRow {
  return {
    ...attemptKey(success),
    new_result_ref: success.resultRef,
    new_progress: success.progress?.value ?? 0,
    new_message: success.progress?.message ?? null,
    new_log: logIn(success.progress),
  };
}

function isSame(a: AttemptRef, b: AttemptRef): boolean {
  return a.attempt === b.attempt && a.id === b.id && a.scope === b.scope;
}
