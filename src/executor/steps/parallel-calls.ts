import { classify } from '../../core/attempts/settlement.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { StepFailedError } from '../../core/job/step-failures.ts';
import { StepError } from '../../core/job/steps.ts';
import { currentBranch, type Branch } from '../../core/loops/branches.ts';
import { asRootOfSteps } from './call-stacks.ts';
import type { Observers } from './step-promise.ts';

type BranchWork = () => unknown;

/** Gives a branch its own EntityManagers. */
export type EnterBranch = (work: () => Promise<unknown>) => Promise<unknown>;

interface BranchFailure {
  readonly index: number;
  readonly branch: Branch;
  readonly error: unknown;
}

interface ParallelAttempt {
  hasFailed(): boolean;
  branchEnded(): void;
}

/** Of the errors of several branches, the one with the lowest rank is thrown. */
const ranks = { transient: 0, afterFinalFailure: 1, permanent: 2, stepFailed: 3 } as const;

/** Implements `job.parallel()` for one attempt. */
export class ParallelCalls {
  readonly #attempt: ParallelAttempt;
  readonly #running = new Set<{ readonly failures: BranchFailure[] }>();
  readonly #rejected: Array<{ readonly error: unknown; readonly observers: Observers }> = [];

  constructor(attempt: ParallelAttempt) {
    this.#attempt = attempt;
  }

  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** Whether the error of a branch waits for the other branches. */
  get isHolding(): boolean {
    return [...this.#running].some(({ failures }) => failures.length > 0);
  }

  async run(branches: readonly BranchWork[], observers: Observers, enter: EnterBranch): Promise<unknown[]> {
    const group = { failures: [] as BranchFailure[] };
    const runBranch = async (work: BranchWork, index: number) => {
      const branch = { parent: currentBranch.get(), group, hasFinalFailure: false };
      try {
        return await currentBranch.run(branch, () => enter(() => asRootOfSteps(work)));
      } catch (error) {
        return void group.failures.push({ index, branch, error });
      } finally {
        this.#attempt.branchEnded();
      }
    };

    this.#running.add(group);
    const values = await Promise.all(branches.map(runBranch));
    this.#running.delete(group);
    if (group.failures.length === 0) return values;

    const { error } = group.failures.sort((a, b) => this.#rankOf(a) - this.#rankOf(b) || a.index - b.index)[0]!;
    this.#rejected.push({ error, observers });
    throw error;
  }

  /** Call before the job succeeds. */
  throwIfUnawaited(): void {
    const unawaited = this.#rejected.find(({ observers }) => observers.isEmpty);
    if (unawaited !== undefined) throw unawaited.error;

    if (this.isRunning) {
      throw new StepError('', 'The handler returned while `job.parallel()` was running. Await it in the handler.');
    }
  }

  /**
   * An error that a retry may not repeat comes first. If the handler compensated for another one, the next attempt would
   * continue that branch after the compensation. A failed attempt can't compensate, so there the array's order decides.
   */
  #rankOf({ branch, error }: BranchFailure): number {
    if (error instanceof StepFailedError) return ranks.stepFailed;
    if (this.#attempt.hasFailed()) return ranks.transient;
    if (classify(error, 0).kind === 'permanent') return ranks.permanent;

    return branch.hasFinalFailure ? ranks.afterFinalFailure : ranks.transient;
  }
}

/** @throws InvalidOptionError */
export function checkBranches(branches: unknown): void {
  if (!Array.isArray(branches)) {
    throw new InvalidOptionError('branches', 'be an array of functions', branches);
  }

  const index = branches.findIndex(branch => typeof branch !== 'function');
  if (index >= 0) {
    // Promises that were passed by mistake reject with this error, which must not end the process.
    void Promise.allSettled(branches.filter(branch => branch instanceof Promise));
    throw new InvalidOptionError(`branches[${index}]`, 'be a function, such as `() => job.step(…)`', branches[index]);
  }
}
