/**
 * The records of submitted dashboard forms, which all processes share. They are stored as results of idempotency keys,
 * so that `pruneKeys()` deletes them. A key is a SHA-256 hash in hex.
 */
export interface RequestRecords {
  /** Stores the record, unless its key has one. Of several concurrent calls, one returns true. @param expiresAt in µs */
  addRequest(key: string, record: string, expiresAt: number): Promise<boolean>;
  /** Replaces the key's record. Null deletes it. */
  setRequest(key: string, record: string | null): Promise<void>;
  /** Returns the key's record, or null if it has none. */
  getRequest(key: string): Promise<string | null>;
}
