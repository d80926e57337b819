import type { Worker } from './worker.ts';
import { numberOf } from './messaging.ts';

export const accountCount = 8;
/** The first items arrive before their accounts exist, so they become dead letters. */
export const deadLetterCount = 6 * accountCount;

export function accountOf(id: string): number {
  return numberOf(id) % accountCount;
}

export function isDeadLetter(id: string): boolean {
  return numberOf(id) < deadLetterCount;
}

/** Only a callback that has found its account reports its start, so the start of a dead letter is a replay. */
export function replayCount({ starts }: Worker): number {
  return starts.filter(({ id }) => isDeadLetter(id)).length;
}
