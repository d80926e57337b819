/** Tracks the path of the value that `JSON.stringify` is visiting, for error messages: `lines[1].price`. */
export class JsonPath {
  readonly #keys: string[] = [];
  readonly #values: unknown[] = [];

  /** Call it from the replacer for every value, in order, with the replacer's `this` as `holder`. */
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
