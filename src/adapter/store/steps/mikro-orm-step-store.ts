import { ResultInvalidError } from '../../../core/basics/handler-errors.ts';
import type { JobKey } from '../../../core/basics/job-key.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { AttemptRef } from '../../../core/contracts/attempt.ts';
import type { BatchStore, CheckpointAnswer, Signal, StepStore } from '../../../core/contracts/step-store.ts';
import type { SignalLimit } from '../../../core/job/steps/step-rules.ts';
import type { Checkpoint, SignalAnswer, StoredStep } from '../../../core/job/steps/step.ts';
import { isDataException, withoutData } from '../../sql/database-errors.ts';
import { hashedKey } from '../../sql/job-row.ts';
import { armJob, readSteps, renewBudget, toStoredStep } from '../../sql/steps.ts';
import type { StoreDeps } from '../store-deps.ts';
import { MikroOrmBatchStore } from './mikro-orm-batch-store.ts';
import { sendSignal } from './send-signal.ts';

/** Stores the steps and signals of jobs. */
export class MikroOrmStepStore implements StepStore {
  readonly batches: BatchStore;
  readonly #deps: StoreDeps;

  constructor(deps: StoreDeps) {
    this.batches = new MikroOrmBatchStore(deps);
    this.#deps = deps;
  }

  async history(key: JobKey, name?: string): Promise<StoredStep[]> {
    const { read, tables } = this.#deps.session;
    return (await read(readSteps(tables, hashedKey(key), name))).map(toStoredStep);
  }

  async checkpoint(attempt: AttemptRef, step: Checkpoint, from: 'open' | 'sent' = 'open'): Promise<CheckpointAnswer> {
    const { session, dialect, creationClock } = this.#deps;
    const write = { attempt, step, from, isInTransaction: session.isTransaction, now: creationClock.next() };
    const [row] = await session.write(dialect.steps.writeCheckpoint(session.tables, write)).catch((error: unknown) => {
      throw checkpointError(step, error);
    });

    return row !== undefined && (row.cancel_requested_at === null || 'cancel_requested');
  }

  async renew(attempt: AttemptRef, retryUntil: Micros | null): Promise<void> {
    const { write, tables } = this.#deps.session;
    await write(renewBudget(tables, attempt, retryUntil));
  }

  async arm(attempt: AttemptRef, deadline: Micros): Promise<void> {
    const { write, tables } = this.#deps.session;
    await write(armJob(tables, attempt, deadline));
  }

  signal(key: JobKey, signal: Signal): Promise<SignalAnswer | SignalLimit> {
    return sendSignal(this.#deps, key, signal);
  }
}

/** The error is logged, so it must not quote the step's value. */
function checkpointError({ name }: Checkpoint, error: unknown): unknown {
  const cause = withoutData(error);

  return isDataException(cause)
    ? new ResultInvalidError(`The database can't store the step "${name}": ${(cause as Error).message}`, { cause })
    : cause;
}
