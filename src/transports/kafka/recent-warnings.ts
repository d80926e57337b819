const windowMs = 300_000;

/** librdkafka repeats a warning for each broker, partition and retry, so several texts alternate throughout an outage. */
export class RecentWarnings {
  readonly #kinds = new Set<string>();
  #windowStart = -Infinity;

  /** Whether the text is the first of its kind in the current five minutes. */
  isNew(text: string, now: number): boolean {
    if (now - this.#windowStart >= windowMs) {
      this.#windowStart = now;
      this.#kinds.clear();
    }

    // The numbers of an offset reset say which records were skipped.
    const kind = /offset reset/i.test(text) ? text : text.replace(/\d+/g, '');
    return this.#kinds.size < this.#kinds.add(kind).size;
  }
}
