import { errorKind } from './error-kind.ts';
import { decodeGroupId } from './group-id.ts';

/** The error that the dead-letter list shows for a message that reached its broker's delivery limit. */
export const discardedError =
  "The message reached its queue's delivery limit before it was processed, so the broker discards or dead-letters it " +
  'instead of redelivering it. Replay it, or publish it again.';

/** What a user without `mayReadMessages` sees of an error: its class and code, or the library's own explanation. */
export function errorKindText(error: string): string {
  return error.startsWith(discardedError) ? discardedError : errorKind(error).text;
}

/** Precedes the hash in the id of a group of messages by `errorKindText()`. */
export const kindPrefix = 'kind:';

/** Whether the members of a group of messages depend on no more of their errors than `errorKindText()`. */
export function isGroupByKind(id: string): boolean {
  const [, , hash] = decodeGroupId(id);
  return typeof hash !== 'string' || hash.startsWith(kindPrefix);
}
