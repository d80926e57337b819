/**
 * Whether the store may list attempts for this executor that it isn't running.
 *
 * - `in_sync`: there is no sign of one, and no claim has ever failed.
 * - `unknown_attempt`: the store has listed one. No claim has ever failed, so the attempt has run and its stored
 *   outcome was lost, as in a database failover.
 * - `claim_in_doubt`: a claim has failed, and may have been committed nevertheless.
 * - `late_commit_possible`: reconciled after a failed claim. The state never returns to `in_sync`, because a claim
 *   whose connection broke may commit after the reconciliation.
 */
type State = 'in_sync' | 'unknown_attempt' | 'claim_in_doubt' | 'late_commit_possible';

const transitions: Readonly<Record<State, { readonly requested: State; readonly reconciled: State }>> = {
  in_sync: { requested: 'unknown_attempt', reconciled: 'in_sync' },
  unknown_attempt: { requested: 'unknown_attempt', reconciled: 'in_sync' },
  claim_in_doubt: { requested: 'claim_in_doubt', reconciled: 'late_commit_possible' },
  late_commit_possible: { requested: 'claim_in_doubt', reconciled: 'late_commit_possible' },
};

/**
 * Tracks when the executor must reconcile, that is, end the attempts that the store lists for it but that it isn't
 * running, and whether a failed claim may have left them.
 */
export class Reconciler {
  readonly #reconcile: (hasClaimFailed: boolean) => Promise<unknown>;
  #state: State = 'in_sync';

  constructor(reconcile: (hasClaimFailed: boolean) => Promise<unknown>) {
    this.#reconcile = reconcile;
  }

  /** While this is true, no new claim may be sent. */
  get isPending(): boolean {
    return this.#state === 'unknown_attempt' || this.#state === 'claim_in_doubt';
  }

  claimFailed(): void {
    this.#state = 'claim_in_doubt';
  }

  /** Sets `isPending`. Call it when the store lists a running attempt for this executor that has no handler here. */
  request(): void {
    this.#state = transitions[this.#state].requested;
  }

  /** Must not be called while a claim is in flight. If it rejects, the state doesn't change. */
  async run(): Promise<void> {
    await this.#reconcile(this.#state === 'claim_in_doubt' || this.#state === 'late_commit_possible');
    this.#state = transitions[this.#state].reconciled;
  }
}
