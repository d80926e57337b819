/** Whether a consumer's `key` option may return a key. False for `() => null`, which keeps no order. */
export function mayReturnKey(keyOption: (delivery: never) => string | null): boolean {
  try {
    // A function without a parameter needs no delivery.
    return keyOption.length > 0 || (keyOption(undefined as never) ?? null) !== null;
  } catch {
    return true;
  }
}
