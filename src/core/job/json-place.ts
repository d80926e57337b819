/** Where `JSON.stringify` is in a value, for messages: `lines[1].price`. */
export class JsonPlace {
  readonly #keys: string[] = [];
  readonly #values: unknown[] = [];

  /** To be called with all that a replacer gets, in that order. */
  enter(holder: unknown, key: string, value: unknown): void {
    while (this.#values.length > 0 && this.#values.at(-1) !== holder) {
      this.#keys.pop();
      this.#values.pop();
    }

    this.#keys.push(key);
    this.#values.push(value);
  }

  get depth(): number {
    return this.#keys.length;
  }

  toString(): string {
    const steps = this.#keys
      .slice(1)
      .map((key, index) => (Array.isArray(this.#values[index]) ? `[${key}]` : `.${key}`));
    return steps.length === 0 ? 'the payload' : `\`${steps.join('').replace(/^\./, '')}\``;
  }
}
