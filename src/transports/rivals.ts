import type { DeadLetterAccess } from '../../unit-of-work/broker-call.ts';
import type { Source } from '../source.ts';

export interface ReplayOwner {
  /** Shared by the consumers of one `Jobs`. */
  readonly unitOfWork: object;
  readonly consumer: string;
  readonly source: Pick<Source<never>, 'server' | 'addresses' | 'matches' | 'legacyAddress'>;
  readonly handle: unknown;
}

const running = new WeakMap<object, Set<ReplayOwner>>();

/**
 * Registers a consumer until it stops. Resolves with a source whose replays it may share with a consumer of the same name
 * that has another handler and gets other deliveries. Their dead letters can't be told apart, but the two handlers may be
 * closures around one, so this is no error.
 */
export async function findSharedSource(
  own: ReplayOwner,
  store: Pick<DeadLetterAccess, 'hasLegacyLetters'>,
  stopping: AbortSignal,
): Promise<string | undefined> {
  const all = running.get(own.unitOfWork) ?? new Set<ReplayOwner>();
  const rivals = [...all].filter(other => areRivals(own, other));
  if (stopping.aborted) return undefined;

  running.set(own.unitOfWork, all.add(own));
  stopping.addEventListener('abort', () => all.delete(own));

  const shared = rivals.map(rival => claimedBy(own, rival) ?? claimedBy(rival, own)).find(Boolean);
  if (shared !== undefined) return shared;

  const legacy = legacyAddressOf(own);
  const isLegacyShared = rivals.some(rival => legacyAddressOf(rival) === legacy);
  return isLegacyShared && (await store.hasLegacyLetters(legacy)) ? legacy : undefined;
}

function areRivals(a: ReplayOwner, b: ReplayOwner): boolean {
  const subscriptionOf = ({ source }: ReplayOwner) => JSON.stringify([source.server, source.addresses.toSorted()]);

  return a.consumer === b.consumer && a.handle !== b.handle && subscriptionOf(a) !== subscriptionOf(b);
}

function claimedBy({ source }: ReplayOwner, other: ReplayOwner): string | undefined {
  return other.source.addresses.find(address => source.addresses.includes(address) || source.matches?.(address));
}

function legacyAddressOf({ source }: ReplayOwner): string {
  return source.legacyAddress ?? source.addresses[0]!;
}
