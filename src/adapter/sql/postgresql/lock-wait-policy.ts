import { Raw } from '../statement.ts';

/** The end of a `for update` clause: wait for rows that another transaction has locked (`wait`), or skip them (`pass`). */
export type WhereLocked = Raw;

export const wait: WhereLocked = new Raw('');
export const pass: WhereLocked = new Raw('skip locked');
