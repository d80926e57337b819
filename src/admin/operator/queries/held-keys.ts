import type { HeldMessageKey, HeldMessageKeys, Problem } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { Reader, Shown } from '../shown/reader.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { findMessages, receivedStateOf } from './messages.ts';
import { nullIfTooSlow } from './too-slow.ts';

/** The `receivedStateOf()` a key's holder. A symbol, so that the CLI's JSON leaves it out. */
export const holderState: unique symbol = Symbol('holderState');

/** `lastError` is the holder's. */
export type ShownKey = Shown<HeldMessageKey & { readonly lastError: string | null; readonly [holderState]: string }>;

export interface ShownKeys extends HeldMessageKeys {
  readonly keys: readonly ShownKey[];
  /** Including those that `keys` leaves out. */
  readonly count: number;
}

/** The held keys that an overview has found. Stalled ones come first, because they are few and nothing else shows them. */
export function heldKeysIn(problems: readonly Problem[]): HeldMessageKeys {
  const found = problems.filter(each => each.code === 'messages_held' || each.code === 'messages_stalled').toReversed();
  return { keys: found.flatMap(({ keys }) => keys), isMore: found.some(({ isMore }) => isMore) };
}

/** The first held keys, each masked with the secrets of its message. If that has just gone, nothing can tell what is secret. */
export async function maskedKeys(
  jobs: DashboardJobs,
  { keys, isMore }: HeldMessageKeys,
  reader: Reader,
  limit = Infinity,
): Promise<ShownKeys> {
  const idOf = ({ holderId, nextId }: HeldMessageKey) => (holderId ?? nextId)!;
  const shown = keys.slice(0, limit);
  const found =
    shown.length === 0
      ? null
      : await nullIfTooSlow(findMessages(jobs, { by: 'id', ids: shown.map(idOf), only: 'inbox' }, reader));

  const masked = shown.map(held => {
    const receipt = found?.receipts.find(({ id, consumer }) => id === idOf(held) && consumer === held.consumer);
    const { consumer, source, holderId, nextId, waiting, since } = held;
    const [key, lastError] = [receipt?.stored?.key ?? mask, receipt?.lastError ?? null];
    return {
      consumer,
      source,
      key,
      holderId,
      nextId,
      waiting,
      since,
      lastError,
      [holderState]: receivedStateOf(receipt),
    } as ShownKey;
  });
  return { keys: masked, count: keys.length, isMore };
}
