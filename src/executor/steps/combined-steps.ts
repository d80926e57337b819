import { listedName, permanentStepError, type StepError } from '../../core/job/steps.ts';
import { currentBranch, type Branch } from '../../core/loops/branches.ts';
import type { StepCall } from './step-calls.ts';
import type { StepSequence } from './step-sequence.ts';

/**
 * Fails the job if its handler passes steps to `Promise.race()` or `Promise.any()`, whose winner depends on timing.
 * A pool that limits concurrency is safe, because it ignores the winner. Its steps have suffixes.
 */
export class CombinedSteps {
  readonly #sequence: StepSequence;
  /** The listed names of the steps that run in a pool. */
  readonly #pooled = new Set<string>();
  /** The steps of the races since the last check. */
  readonly #raced = new Set<StepCall>();
  /** The listed names of the steps that have begun. */
  readonly #begun = new Set<string>();
  /** Steps with a new name that follow a race, whose name they map to. Each must be another member of a pool. */
  readonly #newcomers = new WeakMap<StepCall, string>();
  /** The last step that the handler, or each branch, has waited for outside a join. */
  readonly #blocking = new Map<Branch | undefined, StepCall>();

  constructor(sequence: StepSequence) {
    this.#sequence = sequence;
  }

  raced(call: StepCall): void {
    // The checkpoint of an enclosing step stores the result, so a retry can't differ.
    if (this.#sequence.enclosing === undefined && !this.#pooled.has(nameOf(call))) this.#raced.add(call);
  }

  /** Call before a step's work. Code can wait for two steps outside a join only if it races their async functions. */
  began(call: StepCall, isBlocking: boolean): void {
    this.#begun.add(nameOf(call));
    const raced = this.#newcomers.get(call);
    if (raced !== undefined && !call.observers.isChained) this.#sequence.fail(raceError(raced));
    if (!isBlocking || call.is === 'wait') return;

    const other = this.#blocking.get(currentBranch.get());
    this.#blocking.set(currentBranch.get(), call);
    if (other !== undefined && this.#sequence.inFlight.has(other) && !(hasSuffix(other) && hasSuffix(call))) {
      this.#sequence.fail(raceError(nameOf(other)));
    }
  }

  /**
   * Call before the handler can act on a winner: in a step, `once()` or `transactional()`, or when it has ended. Only
   * then does a pool differ from a race.
   *
   * @param next the step that it calls
   * @param options the error with which it has ended
   */
  checkRaces(next?: StepCall, options?: ErrorOptions): void {
    if (this.#raced.size === 0 || this.#sequence.suspension !== null) return;

    const raced = [...this.#raced];
    const name = nameOf(raced[0]!);
    this.#raced.clear();
    // A pool attaches a callback that removes each step.
    const isChained = raced.every(call => call.observers.isChained);
    const isDrained = isChained && !raced.some(call => this.#sequence.inFlight.has(call));
    const isRefilled =
      next !== undefined &&
      raced.some(call => call.observers.isInRace) &&
      (isChained ? hasSuffix(next) : raced.every(call => nameOf(call) === nameOf(next)));

    if (!raced.every(hasSuffix) || !(isRefilled || isDrained)) {
      this.#sequence.fail(raceError(name, options));
    } else if (isRefilled) {
      const names = raced.map(nameOf);
      if (!isDrained && ![...names, ...this.#begun].includes(nameOf(next))) this.#newcomers.set(next, name);
      for (const each of names) this.#pooled.add(each);
    }
  }
}

function raceError(step: string, options?: ErrorOptions): StepError {
  return permanentStepError(
    step,
    `The step "${step}" was passed to \`Promise.race()\` or \`Promise.any()\`, whose winner isn't stored, so a retry ` +
      'could take the other path too. Race inside one step, and use `AbortSignal.timeout()` there for a time limit.',
    options,
  );
}

/** The name hasn't been validated yet. */
function nameOf({ name }: { readonly name: unknown }): string {
  return listedName(String(name)).slice(0, 128);
}

function hasSuffix({ name }: { readonly name: unknown }): boolean {
  return listedName(String(name)) !== name;
}
