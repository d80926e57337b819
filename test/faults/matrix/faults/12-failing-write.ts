import type { Fault } from '../contracts.ts';
import { badItems, moreThanCapacity } from '../harness/bad-items.ts';

/** A whole batch fails before it reaches the broker. */
export const faults: Fault[] = [badItems('the write option throws for many items', 'unwritable', moreThanCapacity)];
