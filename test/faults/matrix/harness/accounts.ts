import { numberOf } from './messaging.ts';

export const accountCount = 8;
/** These accounts don't exist at first, so the first deposit to each is dead-lettered and holds its key. */
export const heldCount = accountCount / 2;
/** The deposits that arrive before the missing accounts exist. */
export const earlyCount = 6 * accountCount;

export function accountOf(id: string): number {
  return numberOf(id) % accountCount;
}

export function isOfHeldKey(id: string): boolean {
  return accountOf(id) < heldCount;
}

/** Whether it is a dead letter, or was stored behind one before the fault. */
export function isStoredEarly(id: string): boolean {
  return isOfHeldKey(id) && numberOf(id) < earlyCount;
}
