import type { EntityManager } from '@mikro-orm/core';
import { isJobsError } from '../core/basics/errors.ts';
import type { Message } from '../core/messages/message.ts';
import type { Consumed } from '../unit-of-work/consumed.ts';
import type { UnitOfWork } from '../unit-of-work/unit-of-work.ts';
import type { Unit } from '../unit-of-work/unit.ts';

/** The part of `Jobs` that handles messages. */
export interface HandlesMessages<Em extends EntityManager> {
  readonly unitOfWork: Pick<UnitOfWork<Em>, 'consume'>;
}

export type HandleMessage<Em extends EntityManager> = (unit: Unit<Em>, message: Message) => Promise<void>;

/** The result of one try. `unavailable`: the inbox is unreachable. `refused`: it refused this message's receipt. */
export type Reply =
  | Consumed
  | { readonly outcome: 'invalid'; readonly reply: 'reject'; readonly error: unknown }
  | { readonly outcome: 'unavailable' | 'refused'; readonly reply: 'requeue'; readonly error: unknown };

/** The reply for an error that `unitOfWork.consume()` threw. */
export function replyOf(error: unknown): Reply {
  if (isJobsError(error) && ['MESSAGE_CONTRACT', 'INVALID_MESSAGE'].includes(error.code)) {
    return { outcome: 'invalid', reply: 'reject', error };
  }

  return { outcome: 'unavailable', reply: 'requeue', error };
}
