/** One claim of a drain, and the attempts that it has got. */
interface Round {
  /** Infinite until the claim is answered. */
  claimedAt: number;
  readonly ended: Promise<void>;
}

/**
 * Lets the drains of concurrent commits wait for each other, because one may claim another's job. They don't take
 * turns: a handler that sends a request to its own application would then wait for itself.
 */
export class ConcurrentDrains {
  /** Counts the answered claims, and orders them with the starts of drains. */
  #claims = 0;
  #finishedAttempts = 0;
  readonly #rounds = new Set<Round>();

  /**
   * Repeats `runNext` until it finds no job, and no other drain has one that was claimed after this call.
   *
   * @param runNext calls `claimed` when it has a job, and then runs it
   * @param isStopped ends the repetition early
   */
  async repeat(runNext: (claimed: () => void) => Promise<void>, isStopped: () => boolean): Promise<void> {
    const startedAt = this.#claims;

    while (!isStopped()) {
      const before = this.#finishedAttempts;
      if (await this.#run(runNext)) continue;

      const others = [...this.#rounds].filter(({ claimedAt }) => claimedAt > startedAt);
      await Promise.all(others.map(({ ended }) => ended));
      if (this.#finishedAttempts === before) return;
    }
  }

  async #run(runNext: (claimed: () => void) => Promise<void>): Promise<boolean> {
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    const round: Round = { claimedAt: Infinity, ended };
    this.#rounds.add(round);

    try {
      await runNext(() => void (round.claimedAt = ++this.#claims));
      return round.claimedAt !== Infinity;
    } finally {
      if (round.claimedAt !== Infinity) this.#finishedAttempts++;
      this.#rounds.delete(round);
      end();
    }
  }
}
