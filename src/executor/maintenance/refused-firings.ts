import { keyText } from '../../core/basics/job-key.ts';
import type { RecurringJob } from '../../core/contracts/recurring-store.ts';

const probesPerBatch = 5;

/**
 * Tracks due recurring jobs whose last firing failed. Retrying all of them every few seconds would cost two failed
 * transactions each, because a failed batch is bisected. So a few are retried round-robin as probes, and the rest once
 * a probe succeeds.
 */
export class RefusedFirings {
  readonly #refusals = new Map<string, { readonly error: unknown; readonly sequence: number }>();
  #sequence = 0;

  has(job: RecurringJob): boolean {
    return this.#refusals.has(keyText(job));
  }

  errorOf(job: RecurringJob): unknown {
    return this.#refusals.get(keyText(job))?.error;
  }

  add(job: RecurringJob, error: unknown): void {
    this.#refusals.set(keyText(job), { error, sequence: this.#sequence++ });
  }

  delete(job: RecurringJob): void {
    this.#refusals.delete(keyText(job));
  }

  /** Forgets the recurring jobs that are no longer due: removed, paused, or fired by another process. */
  keepOnly(stillDue: ReadonlyMap<string, unknown>): void {
    [...this.#refusals.keys()].filter(key => !stillDue.has(key)).forEach(key => this.#refusals.delete(key));
  }

  /** `fresh` jobs haven't failed. `probes` are the failed jobs that were tried least recently. */
  partition<Due extends { readonly job: RecurringJob }>(
    due: readonly Due[],
  ): Record<'fresh' | 'probes' | 'postponed', Due[]> {
    const sequenceOf = ({ job }: Due) => this.#refusals.get(keyText(job))!.sequence;
    const refused = due.filter(({ job }) => this.has(job)).sort((a, b) => sequenceOf(a) - sequenceOf(b));

    return {
      fresh: due.filter(({ job }) => !this.has(job)),
      probes: refused.slice(0, probesPerBatch),
      postponed: refused.slice(probesPerBatch),
    };
  }
}
