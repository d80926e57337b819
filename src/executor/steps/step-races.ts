import { listedName } from '../../core/job/steps.ts';
import type { StepCall } from './step-calls.ts';

/**
 * Reports the first step of an attempt that the handler passes to `Promise.race()` or `Promise.any()`, because a retry
 * may pick another winner. The report waits until the handler calls its next step, or ends. If that step has the same
 * listed name, the race belongs to a pool that limits concurrency, which is safe to replay and isn't reported.
 */
export class StepRaces {
  readonly #report: (step: string) => void;
  /** The listed names of the steps that run in a pool. */
  readonly #pooled = new Set<string>();
  #raced: StepCall | undefined;
  #isReported = false;

  constructor(report: (step: string) => void) {
    this.#report = report;
  }

  raced(call: StepCall): void {
    if (!this.#pooled.has(nameOf(call))) this.#raced ??= call;
  }

  called(next: StepCall): void {
    if (this.#raced?.observers.isInRace && nameOf(this.#raced) === nameOf(next)) {
      this.#pooled.add(nameOf(next));
      this.#raced = undefined;
    }
    this.movedOn();
  }

  /** Call when the handler has returned or thrown. */
  movedOn(): void {
    if (this.#raced !== undefined && !this.#isReported) {
      this.#isReported = true;
      this.#report(nameOf(this.#raced));
    }
  }
}

/** The name hasn't been validated yet. */
function nameOf({ name }: { readonly name: unknown }): string {
  return listedName(String(name)).slice(0, 128);
}
