import { isDeepStrictEqual } from 'node:util';
import { InvalidOptionError, shown } from '../core/basics/errors.ts';
import { mayShareMessages } from '../unit-of-work/message-handlers.ts';
import type { Source } from './source.ts';

/** What decides whether two consumers take each other's messages, receipts or dead letters. */
export interface Subscriber {
  readonly consumer: string;
  readonly isConsumerExplicit: boolean;
  readonly source: Pick<Source<never>, 'server' | 'addresses' | 'matches' | 'legacyAddress'>;
  readonly handle: object;
}

const running = new WeakMap<object, Set<Subscriber>>();

/**
 * Registers a consumer among those of its `Jobs`, until it stops. Consumers with the same handler are replicas.
 *
 * @returns an address under which version 1.4.0 may have stored both its dead letters and another handler's
 * @throws InvalidOptionError if it would lose messages to another handler
 */
export function register(own: Subscriber, jobs: object, stopping: AbortSignal): string | undefined {
  const all = running.getOrInsertComputed(jobs, () => new Set());
  const rivals = [...all].filter(({ handle }) => handle !== own.handle);
  rivals.forEach(rival => refuseConflict(own, rival));
  all.add(own);
  stopping.addEventListener('abort', () => all.delete(own));

  const legacy = legacyAddressOf(own);
  return rivals.some(rival => rival.consumer === own.consumer && legacyAddressOf(rival) === legacy)
    ? legacy
    : undefined;
}

function refuseConflict(own: Subscriber, rival: Subscriber): void {
  const shared = claimedBy(own, rival) ?? claimedBy(rival, own);
  if (shared !== undefined && isDeepStrictEqual(own.source.server, rival.source.server)) {
    throw new InvalidOptionError('handle', 'be the same function for all consumers of a queue', shared, {
      advice:
        'Each message reaches only one of them. Combine the handlers with `routeMessages()`, or give each its own ' +
        'queue, durable consumer or group.',
    });
  }
  if (own.consumer !== rival.consumer) return;

  if (shared !== undefined) {
    throw new InvalidOptionError('consumer', 'differ between handlers of equally named queues', own.consumer, {
      advice: `Both would replay the dead letters of ${shown(shared)}. Set another \`consumer\`, or pass the same handler.`,
    });
  }
  if (!own.isConsumerExplicit && !rival.isConsumerExplicit && mayShareMessages(own.handle, rival.handle)) {
    throw new InvalidOptionError('consumer', 'be set if two handlers have the same default name', own.consumer, {
      advice:
        'The second would skip each message that the first has handled. Give one another `consumer`, or set it to ' +
        'this name to keep sharing receipts.',
    });
  }
}

function claimedBy({ source }: Subscriber, other: Subscriber): string | undefined {
  return other.source.addresses.find(address => source.addresses.includes(address) || source.matches?.(address));
}

function legacyAddressOf({ source }: Subscriber): string {
  return source.legacyAddress ?? source.addresses[0]!;
}
