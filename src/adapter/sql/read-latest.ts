import { Raw, type Script, type Statement } from './statement.ts';

/**
 * Runs a query so that its result has the latest committed rows and the transaction's own, also in a transaction with
 * an old snapshot. It may have outdated rows as well. It locks only as a last resort, because the gap locks of two
 * transactions that go on to insert would deadlock. It serves the checks for duplicate jobs and the recipients of
 * signals, and the reads of a subject's jobs and of a key's newest ordered job or message.
 *
 * @param query puts `lock` at the end of each `select`
 */
export function readLatest<R>(query: (lock: Raw) => Statement<R>): Script<R> {
  return async run => {
    const plain = query(new Raw(''));
    const committed = run.currentRead === undefined ? [] : await run.readCommitted?.(plain);

    return committed ? [...committed, ...(await run(plain))] : run(query(run.currentRead!));
  };
}
