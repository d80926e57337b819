import { listedName } from '../../core/job/steps.ts';
import type { StepCall } from './step-calls.ts';

/**
 * Reports the first step of an attempt that the handler races. It waits for the handler's next call, because a pool that
 * limits concurrency also races steps, but only to begin another of their kind, which is safe to replay.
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
