import type { Fault } from '../contracts.ts';
import { badItems } from '../harness/bad-items.ts';

/** A write that reaches the connection after the rollback would be committed, once per attempt. */
export const faults: Fault[] = [badItems('one branch of a transaction fails', 'failing branch', () => 1)];
