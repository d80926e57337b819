import type { HeldMessageKey, HeldMessageKeys, Problem } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import { mask } from '../redaction/quoted-values.ts';
import { findMessages, type Masking } from './messages.ts';
import { nullIfTooSlow } from './too-slow.ts';

export interface DisplayedKey extends HeldMessageKey {
  /** The holder's. */
  readonly lastError: string | null;
}

export interface DisplayedKeys extends HeldMessageKeys {
  readonly keys: readonly DisplayedKey[];
  /** Including those that `keys` leaves out. */
  readonly count: number;
}

/** The held keys that an overview has found. Stalled ones come first, because they are few and nothing else shows them. */
export function heldKeysIn(problems: readonly Problem[]): HeldMessageKeys {
  const found = problems.filter(each => each.code === 'messages_held' || each.code === 'messages_stalled').toReversed();
  return { keys: found.flatMap(({ keys }) => keys), isMore: found.some(({ isMore }) => isMore) };
}

/** The first held keys, each masked with the secrets of its message. If that has just gone, nothing can tell what is secret. */
export async function displayedKeys(
  jobs: DashboardJobs,
  { keys, isMore }: HeldMessageKeys,
  options: Masking,
  limit = Infinity,
): Promise<DisplayedKeys> {
  const idOf = ({ holderId, nextId }: HeldMessageKey) => (holderId ?? nextId)!;
  const shown = keys.slice(0, limit);
  const found =
    shown.length === 0 ? null : await nullIfTooSlow(findMessages(jobs, { by: 'id', ids: shown.map(idOf) }, options));

  const masked = shown.map(held => {
    const receipt = found?.receipts.find(({ id, consumer }) => id === idOf(held) && consumer === held.consumer);
    return { ...held, key: receipt?.stored ? (receipt.key ?? mask) : mask, lastError: receipt?.lastError ?? null };
  });
  return { keys: masked, count: keys.length, isMore };
}
