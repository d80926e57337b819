/** A secondary index: a set of values for each key. */
export class SetIndex {
  readonly #sets = new Map<string, Set<string>>();

  get(key: string): string[] {
    return [...(this.#sets.get(key) ?? [])];
  }

  has(key: string): boolean {
    return this.#sets.has(key);
  }

  add(key: string, value: string): void {
    this.#sets.set(key, (this.#sets.get(key) ?? new Set<string>()).add(value));
  }

  delete(key: string, value: string): void {
    const values = this.#sets.get(key);
    if (values?.delete(value) && values.size === 0) {
      this.#sets.delete(key);
    }
  }
}
