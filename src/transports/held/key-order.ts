/** The items of each key in order of arrival. An item whose key is null waits for no other. */
export class KeyOrder<Item> {
  readonly #byKey = new Map<string, Set<Item>>();

  /** Returns whether the item is the first of its key. */
  add(key: string | null, item: Item): boolean {
    if (key === null) {
      return true;
    }

    const items = this.#byKey.get(key) ?? new Set<Item>();
    this.#byKey.set(key, items.add(item));
    return items.size === 1;
  }

  /** Returns the item that is now the first of the key. */
  delete(key: string | null, item: Item): Item | undefined {
    if (key === null) {
      return undefined;
    }

    const items = this.#byKey.get(key)!;
    items.delete(item);
    const [first] = items;
    if (first === undefined) this.#byKey.delete(key);
    return first;
  }
}
