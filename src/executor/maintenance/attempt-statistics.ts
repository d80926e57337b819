import type { ResolvedExecutorOptions } from '../../core/attempts/executor-options.ts';
import { microsOfMs, msBetween, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { Attempt, Settlement } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { countDuration, noCounts } from '../../core/monitoring/attempt-counts.ts';
import type { SettleAnswer } from '../../core/contracts/job-store.ts';
import type { DefinitionCounts } from '../../core/contracts/statistics-queries.ts';
import type { JobState } from '../../core/job/states.ts';

const periodMs = 300_000;
const writeEveryMs = 60_000;
/** Job types (queue + name + version) beyond this number share one set of counters. */
const maxDefinitions = 100;

interface Period {
  readonly since: Micros;
  readonly definitions: Map<string, DefinitionCounts>;
  /** Caches the last lookup, because consecutive attempts usually have the same definition. */
  last: { readonly definition: CountedDefinition; readonly counts: DefinitionCounts } | null;
  isWritten: boolean;
}

type CountedDefinition = Pick<Attempt, 'queue' | 'name' | 'version'>;

interface Ended {
  readonly attempt: Attempt;
  readonly settlement: Pick<Settlement, 'outcome'>;
  readonly endedAt: Micros;
}

interface AttemptStatisticsParts {
  readonly store: Pick<Store, 'writeStatistics'>;
  /** The ID under which the counters are stored. */
  readonly executorId: () => string;
  /** With `statistics: false`, nothing is counted. */
  readonly options: Pick<ResolvedExecutorOptions, 'statistics'>;
  readonly clock: Clock;
}

/**
 * Counts an executor's attempts in memory and writes the changed counters once a minute. This adds no database work to
 * storing a job's outcome, but a crash loses the last minute's counts.
 */
export class AttemptStatistics {
  readonly #parts: AttemptStatisticsParts;
  #periods: Period[] = [];
  #writtenAt: Micros;
  /**
   * The executor's ID at the first write. An executor that loses its lease gets a new ID, and writing the same counters
   * under that one would count them twice.
   */
  #executorId: string | null = null;

  constructor(parts: AttemptStatisticsParts) {
    this.#parts = parts;
    this.#writtenAt = parts.clock.now();
  }

  /** Call for each attempt that begins. */
  started(attempt: Attempt): void {
    if (this.#parts.options.statistics) {
      const counts = this.#countsOf(attempt);
      counts.started++;
      countDuration(counts.wait, msBetween(attempt.scheduledFor, attempt.startedAt));
    }
  }

  /** Counts an attempt's end, given the store's result of writing its outcome. */
  settled({ attempt, endedAt, settlement }: Ended, answer: SettleAnswer): void {
    if (answer.answer === 'settled') {
      const isHeld = answer.state === 'interrupted' && settlement.outcome === 'failed';
      this.#ended(attempt, endedAt, isHeld ? 'failed' : answer.state, settlement.outcome === 'rescheduled');
    }
  }

  /** Call for each attempt that `job.transactional()` has settled. */
  completed(attempt: Attempt): void {
    this.#ended(attempt, this.#parts.clock.now(), 'succeeded', false);
  }

  /** An expired job counts as failed, but has neither a start nor durations. */
  expired(definition: CountedDefinition): void {
    if (this.#parts.options.statistics) {
      this.#countsOf(definition).failed++;
    }
  }

  /** Writes the changed counters at most once a minute. Call it frequently. */
  async flushIfDue(): Promise<void> {
    const now = this.#parts.clock.now();
    if (Math.abs(now - this.#writtenAt) >= microsOfMs(writeEveryMs)) {
      this.#writtenAt = now;
      await this.#write();
    }
  }

  /** Writes the final counters. Errors are ignored, because statistics must not fail a shutdown. */
  async close(): Promise<void> {
    await this.#write().catch(() => {});
  }

  async #write(): Promise<void> {
    const { store } = this.#parts;
    this.#executorId ??= this.#parts.executorId();
    for (const period of this.#periods.filter(({ isWritten }) => !isWritten)) {
      period.isWritten = true;
      const { since, definitions } = period;
      try {
        await store.writeStatistics({ since, executorId: this.#executorId, definitions: [...definitions.values()] });
      } catch (error) {
        period.isWritten = false;
        throw error;
      }
    }
    const last = this.#periods.at(-1);
    this.#periods = this.#periods.filter(period => period === last || !period.isWritten);
  }

  #ended(attempt: Attempt, endedAt: Micros, state: JobState, isRetried: boolean): void {
    if (!this.#parts.options.statistics) {
      return;
    }

    const counts = this.#countsOf(attempt);
    countDuration(counts.run, msBetween(attempt.startedAt, endedAt));
    if (state === 'succeeded' || state === 'failed') {
      counts[state]++;
    } else if (isRetried && state === 'queued') {
      counts.retried++;
    }
  }

  /** Counts in the current five-minute period, not that of the attempt's start, so that earlier periods stay final. */
  #countsOf(attempt: CountedDefinition): DefinitionCounts {
    const period = this.#currentPeriod();
    if (period.last === null || !isSame(period.last.definition, attempt)) {
      period.last = { definition: attempt, counts: this.#countsIn(period, attempt) };
    }

    return period.last.counts;
  }

  #countsIn({ definitions }: Period, { queue, name, version }: CountedDefinition): DefinitionCounts {
    const key = `${queue}\n${name}\n${version}`;
    const known = definitions.get(key);
    if (known !== undefined) {
      return known;
    }

    const isOther = definitions.size >= maxDefinitions;
    const others = isOther ? definitions.get('') : undefined;
    const counts = others ?? {
      ...(isOther ? { queue: null, name: null, version: null } : { queue, name, version }),
      ...noCounts(),
    };
    definitions.set(isOther ? '' : key, counts);

    return counts;
  }

  #currentPeriod(): Period {
    const now = this.#parts.clock.now();
    const since = now - (now % microsOfMs(periodMs));
    let period = this.#periods.at(-1);
    if (period?.since !== since) {
      period = { since, definitions: new Map(), last: null, isWritten: true };
      this.#periods.push(period);
    }
    period.isWritten = false;

    return period;
  }
}

function isSame(a: CountedDefinition, b: CountedDefinition): boolean {
  return a.name === b.name && a.queue === b.queue && a.version === b.version;
}
