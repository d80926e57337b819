import { Raw } from '../statement.ts';

/** The end of a `for update` clause: wait for rows that another transaction has locked (`wait`), or skip them (`pass`). */
export type LockWaitPolicy = Raw;

export const wait: LockWaitPolicy = new Raw('');
export const pass: LockWaitPolicy = new Raw('skip locked');
