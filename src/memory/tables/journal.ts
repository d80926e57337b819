/** An undo log that makes several writes atomic. */
export class Journal {
  #undo: Array<() => void> = [];

  record(undo: () => void): void {
    this.#undo.push(undo);
  }

  /** Runs `work`, and undoes its writes if it throws. `work` must be synchronous, and calls must not be nested. */
  atomically<T>(work: () => T): T {
    this.#undo = [];

    try {
      return work();
    } catch (error) {
      this.#undo.reverse().forEach(undo => undo());
      throw error;
    } finally {
      this.#undo = [];
    }
  }
}
