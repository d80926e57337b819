import type {
  ContentHead,
  MessageMatches,
  MessageQuery,
  MessageSelection,
  ReceiptSnapshot,
} from '../../../core/internal-api/message-search.ts';
import { QueryTooSlowError, type DeadLetteredMessage, type OutboxMessageSnapshot } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { Reader, Shown } from '../shown/reader.ts';
import { messageMask, restrictedMask, type MessageMask } from '../shown/message-mask.ts';

export type ShownOutgoing = Shown<OutboxMessageSnapshot>;
export type ShownReceipt = Shown<ReceiptSnapshot>;
/** `key` is also that of an unstored message in this database's outbox. */
export type ShownDeadLetter = Shown<DeadLetteredMessage & Pick<ReceiptSnapshot, 'key'>>;

export interface FoundMessages extends Pick<MessageMatches<never>, 'stoppedBy' | 'searchedTo'> {
  readonly outgoing: readonly ShownOutgoing[];
  readonly receipts: readonly ShownReceipt[];
}

/** Changes when a received message fails permanently, and when its replay is requested or starts, but not with its retries. */
export function receivedStateOf(message: ShownDeadLetter | ShownReceipt | undefined): string {
  const failedAt = message && ('state' in message ? message.finishedAt : message.deadLetteredAt);
  return failedAt ? `${failedAt.getTime()}${message.stored?.isReplaying ? ' replaying' : ''}` : 'unfinished';
}

/** Changes when an outgoing message stops or is resent, but not with its retries. */
export function outgoingStateOf({ state, sendCount, finishedAt }: ShownOutgoing): string {
  return state === 'review' ? `${state} ${sendCount} ${finishedAt?.getTime() ?? ''}` : state;
}

export const defaultDepth = 10_000;

/** The characters of each document that a list reads at first. Masking blocks the event loop. */
const listedLength = 16_000;

/** Finds messages, each masked by its own content. */
export async function findMessages(
  jobs: DashboardJobs,
  selection: MessageSelection,
  reader: Reader,
): Promise<FoundMessages> {
  // The texts of a message are masked in turn, and finding the secrets of a content is slow.
  let last: { readonly head: ContentHead | undefined; readonly mask: MessageMask } | undefined;
  const mask: MessageQuery['mask'] = (text, kind, head) => {
    if (last === undefined || last.head !== head) last = { head, mask: messageMask(reader, head ? [head] : []) };
    return last.mask(text, kind);
  };
  const length = reader.readsWhole ? Infinity : listedLength;
  const { outgoing, receipts, stoppedBy, searchedTo } = await search(jobs, {
    ...selection,
    ...(selection.by === 'text' && { isRestricted: !reader.mayReadMessages }),
    mask,
    headLength: reader.mayReadMessages && reader.redact !== 'none' ? length : 0,
  });

  return {
    outgoing: outgoing.map(message => shownOutgoing(message, asMasked)),
    receipts: receipts.map(receipt => shownReceipt(receipt, asMasked)),
    stoppedBy,
    searchedTo,
  };
}

const asMasked: MessageMask = text => text;

/** @throws QueryTooSlowError for a lookup by id, which has no partial result */
export async function search(jobs: DashboardJobs, query: MessageQuery): Promise<MessageMatches<OutboxMessageSnapshot>> {
  const found = await jobs.inbox.search(query);
  if (query.by === 'id' && found.stoppedBy === 'timeout') {
    throw new QueryTooSlowError('outbox.get()');
  }

  return found;
}

/** Masks a page of `outbox.list()`. If a message has just gone, nothing can tell what is secret. */
export async function maskedOutgoing(
  jobs: DashboardJobs,
  messages: readonly OutboxMessageSnapshot[],
  reader: Reader,
): Promise<ShownOutgoing[]> {
  const ids = reader.mayReadMessages ? messages.map(({ id }) => id) : [];
  const { outgoing } = await findMessages(jobs, { by: 'id', ids, only: 'outbox' }, reader);

  return messages.map(each => outgoing.find(({ id }) => id === each.id) ?? shownOutgoing(each, restrictedMask));
}

/** Like `maskedOutgoing()`, for a page of `inbox.list()`. */
export async function maskedDeadLetters(
  jobs: DashboardJobs,
  messages: readonly DeadLetteredMessage[],
  reader: Reader,
): Promise<ShownDeadLetter[]> {
  const ids = reader.mayReadMessages ? messages.map(({ id }) => id) : [];
  const { receipts } = await findMessages(jobs, { by: 'id', ids, only: 'inbox' }, reader);

  return messages.map(({ id, consumer, name, version, failureCount, receivedAt, deadLetteredAt, ...raw }) => {
    const receipt = receipts.find(each => each.id === id && each.consumer === consumer);
    const storedKey = raw.stored?.key ? (receipt?.stored?.key ?? restrictedMask(raw.stored.key, 'field')) : null;

    return {
      ...{ id, consumer, name, version, failureCount, receivedAt, deadLetteredAt },
      key: receipt?.key ?? storedKey,
      lastError: receipt?.lastError ?? (raw.lastError && restrictedMask(raw.lastError, 'error')),
      ...(raw.stored && { stored: shownStorage(raw.stored, storedKey) }),
    } as ShownDeadLetter;
  });
}

// These name each field, so that one that is added to a snapshot stays hidden until it is listed here.

export function shownOutgoing(message: OutboxMessageSnapshot, mask: MessageMask): ShownOutgoing {
  const { id, name, version, destination, state, stopCode, mayHaveArrived, sendCount, failureCount } = message;
  const { nextSendAt, sendBefore, changedBy, createdAt, finishedAt, key, correlationId, receipt, lastError } = message;

  return {
    ...{ id, name, version, destination, state, stopCode, mayHaveArrived, sendCount, failureCount },
    ...{ nextSendAt, sendBefore, changedBy, createdAt, finishedAt },
    key: key && mask(key, 'field'),
    correlationId: correlationId && mask(correlationId, 'field'),
    receipt: receipt && mask(receipt, 'field'),
    lastError: lastError && mask(lastError, 'error'),
  } as ShownOutgoing;
}

export function shownReceipt(receipt: ReceiptSnapshot, mask: MessageMask): ShownReceipt {
  const { id, consumer, name, version, state, failureCount, nextAttemptAt, receivedAt, finishedAt } = receipt;
  const { key, stored, lastError } = receipt;

  return {
    ...{ id, consumer, name, version, state, failureCount, nextAttemptAt, receivedAt, finishedAt },
    key: key && mask(key, 'field'),
    lastError: lastError && mask(lastError, 'error'),
    ...(stored && { stored: shownStorage(stored, stored.key && mask(stored.key, 'field')) }),
  } as ShownReceipt;
}

type StoredDeadLetter = NonNullable<DeadLetteredMessage['stored']>;

function shownStorage(stored: StoredDeadLetter, key: string | null): StoredDeadLetter {
  const { isReplaying, isReplayable, isOrdered, holdsKey, isWaiting, hasFailedAgain } = stored;

  return {
    ...{ key, isReplaying, isReplayable },
    ...(isOrdered === false && { isOrdered }),
    ...(holdsKey && { holdsKey }),
    ...(isWaiting && { isWaiting }),
    ...(hasFailedAgain && { hasFailedAgain }),
  };
}

export const keySearchNote =
  'A received message is found by its key only while it is stored or in the outbox of this database, and otherwise by its ID.';

/** Whether the inbox is in use: a scan of depth 1 stops at its second receipt. False if the role can't read it. */
export async function hasReceivedMessages(jobs: DashboardJobs): Promise<boolean> {
  const query = { by: 'failure', depth: 1, limit: 1, mask: restrictedMask, headLength: 0 } as const;
  const found = await search(jobs, query).catch(() => null);
  return found !== null && (found.receipts.length > 0 || found.stoppedBy === 'depth');
}

/** Whether a replay has reset the receipt of an unstored message, which now runs only if it is delivered again. */
export function waitsForDelivery({ state, failureCount, lastError, stored }: ReceiptSnapshot): boolean {
  return state === 'failed' && failureCount === 0 && lastError !== null && stored === undefined;
}

/** `isReplayable` doesn't tell, because an unreadable delivery can be replayed. */
export function isUnreadable({ id, name }: Pick<DeadLetteredMessage, 'id' | 'name'>): boolean {
  return name === 'unreadable' && id.startsWith('unreadable:');
}

/** The version of an unreadable delivery is the encoding of its content. */
export function isBase64(message: Pick<DeadLetteredMessage, 'id' | 'name' | 'version'>): boolean {
  return isUnreadable(message) && message.version === 'base64';
}

/** Says why a search may have missed messages; null if it hasn't. */
export function reachText({ stoppedBy }: FoundMessages, by: 'text' | 'failure', depth: number): string | null {
  const count = depth.toLocaleString('en');
  const texts = {
    limit: 'More messages match.',
    timeout: 'The search timed out, so more messages may match.',
    depth:
      by === 'text'
        ? `Searched recent failures and up to ${count} messages in each state.`
        : `Checked the recent part of the inbox and up to ${count} other receipts for failures.`,
  };

  return stoppedBy && texts[stoppedBy];
}
