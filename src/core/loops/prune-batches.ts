const largestBatch = 1000;
/** After this many full batches in a row, the size doubles again. */
const successesToGrow = 20;

/** Deletes in batches, so that no statement holds locks for long. A batch that timed out is retried smaller. */
export class PruneBatches {
  #size = largestBatch;
  #successes = 0;

  /**
   * Deletes one batch.
   *
   * @param prune deletes at most `limit` rows, and returns how many
   * @returns whether the batch was full, so that more may be left
   * @throws what `prune` throws, except for a timeout while the batch can still shrink
   */
  async next(prune: (limit: number) => Promise<number>): Promise<boolean> {
    const limit = this.#size;

    try {
      const isFull = (await prune(limit)) >= limit;
      if (isFull && ++this.#successes >= successesToGrow) {
        this.#resize(limit * 2);
      }
      return isFull;
    } catch (error) {
      if (limit === 1 || !isStatementTimeout(error)) {
        throw error;
      }
      this.#resize(limit / 4);
      return true;
    }
  }

  #resize(size: number): void {
    this.#size = Math.min(Math.ceil(size), largestBatch);
    this.#successes = 0;
  }
}

/**
 * Whether the error comes from PostgreSQL's `statement_timeout`, node-postgres's `query_timeout` or Knex's query
 * timeout. False for a timed-out wait for a connection or a lock.
 */
export function isStatementTimeout(error: unknown): boolean {
  const { code, message } = Object(error) as { readonly code?: unknown; readonly message?: unknown };
  return (
    code === '57014' ||
    /(statement|query( read)?) timeout|max_statement_time|maximum statement execution time/i.test(String(message))
  );
}
