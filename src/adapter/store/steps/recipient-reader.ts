import { isFinished, type JobState } from '../../../core/job/states.ts';
import type { StepKind, StepState } from '../../../core/job/steps/step.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import type { RowKey } from '../../sql/job-row.ts';
import { sql, type Row, type Run, type Statement } from '../../sql/statement.ts';
import { readRecipient, readRecipientJob, readSignalStep, readStepUsage } from '../../sql/signals.ts';
import { isStepOf } from '../../sql/steps.ts';
import type { Tables } from '../../sql/tables.ts';

export interface Recipient extends Row {
  readonly name: string;
  readonly state: JobState;
  readonly step_kind?: StepKind | null;
  readonly step_state: StepState;
  readonly step_value: string | null;
}

/** The job's row, its step with the signal's name, or the size of all its steps. */
export type RecipientPart = 'job' | 'step' | 'usage';

/**
 * Reads what decides about a signal. A transaction with an old snapshot (`Run.currentRead`) sees the latest rows only by
 * locking them until it commits, which holds up the job. So it locks only the parts that the sender has doubted.
 */
export class RecipientReader {
  readonly #run: Run;
  readonly #tables: Tables;
  readonly #dialect: SqlDialect;
  readonly #locked = new Set<RecipientPart>();

  constructor(run: Run, tables: Tables, dialect: SqlDialect) {
    this.#run = run;
    this.#tables = tables;
    this.#dialect = dialect;
  }

  async read(key: RowKey, name: string): Promise<Recipient | undefined> {
    const [t, dialect] = [this.#tables, this.#dialect];
    if (this.#locked.size === 0) {
      const [seen] = (await this.#run(readRecipient(t, dialect, key, name))) as Recipient[];
      if (seen === undefined || !(await this.#mayHaveEnded(key, seen))) {
        return seen;
      }
      this.doubt('job');
    }

    const job = await this.#readPart('job', readRecipientJob(t, key));
    if (job === undefined) {
      return undefined;
    }

    const isOfJob = isStepOf(t, key, Number(job.created_at));
    const step = await this.#readPart('step', readSignalStep(t, isOfJob, name));
    return { ...job, ...step, ...(await this.#readPart('usage', readStepUsage(t, dialect, isOfJob))) } as Recipient;
  }

  /** Makes later reads return the latest state of these parts. @returns whether the last read may have been older */
  doubt(...parts: readonly RecipientPart[]): boolean {
    const stale = this.#run.currentRead === undefined ? [] : parts.filter(part => !this.#locked.has(part));
    stale.forEach(part => this.#locked.add(part));

    return stale.length > 0;
  }

  /** Whether the job of an old snapshot may have finished since, or made way for another job with its id. */
  async #mayHaveEnded(key: RowKey, seen: Recipient): Promise<boolean> {
    if (this.#run.readCommitted === undefined) {
      return false;
    }

    const [job] = (await this.#run.readCommitted(readRecipientJob(this.#tables, key))) ?? [];
    return job === undefined || job.created_at !== seen.created_at || isFinished(job.state as JobState);
  }

  /** The lock is exclusive, because two senders that held shared locks would deadlock when they write. */
  async #readPart(part: RecipientPart, query: Statement): Promise<Row | undefined> {
    return (await this.#run(this.#locked.has(part) ? sql`${query} ${this.#dialect.rowLock}` : query))[0];
  }
}
