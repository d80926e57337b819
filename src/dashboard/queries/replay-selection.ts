import type { BulkAnswer, DeadLetteredMessage, InboxControl, InboxFilter, KeptDeadLetters } from '../../index.ts';

/** An application's own inbox may lack `replayAll()`. */
type Inbox = InboxControl & Partial<Pick<KeptDeadLetters, 'replayAll'>>;

/** `replaying`: stored, and its replay is already requested. */
export type DeadLetterKind = 'stored' | 'replaying' | 'unstored' | 'unreadable';

export function kindOf({ stored }: Pick<DeadLetteredMessage, 'stored'>): DeadLetterKind {
  if (stored === undefined) return 'unstored';
  if (!stored.isReplayable) return 'unreadable';

  return stored.isReplaying ? 'replaying' : 'stored';
}

export interface SelectionPreview {
  readonly matched: number;
  /** Whether the counts leave out older matches. */
  readonly isMore: boolean;
  readonly counts: Readonly<Record<DeadLetterKind, number>>;
  /** The most recent few. Not masked. */
  readonly sample: readonly DeadLetteredMessage[];
  /** Add it to the filter of the change, to exclude the messages that are dead-lettered after the preview. */
  readonly before: Date;
}

const sampleSize = 3;

/** Counts the matching dead letters by kind, and stops once there are more than `upTo`. */
export async function previewSelection(
  inbox: Pick<Inbox, 'list'>,
  filter: InboxFilter,
  upTo = Infinity,
): Promise<SelectionPreview> {
  const counts = { stored: 0, replaying: 0, unstored: 0, unreadable: 0 };
  const sample: DeadLetteredMessage[] = [];
  let [matched, isMore] = [0, false];
  for await (const page of deadLetterPages(inbox, filter)) {
    isMore = matched >= upTo;
    if (isMore) break;
    page.forEach(letter => counts[kindOf(letter)]++);
    sample.push(...page.slice(0, sampleSize - sample.length));
    matched += page.length;
  }

  // The bound comes from the rows, because this machine's clock may differ from the consumers'.
  return { matched, isMore, counts, sample, before: new Date((sample[0]?.deadLetteredAt.getTime() ?? -1) + 1) };
}

/** Counts the older stored dead letters of the same consumer and key that a replay of only `letter` would overtake. */
export async function countOvertaken(inbox: Pick<Inbox, 'list'>, letter: DeadLetteredMessage): Promise<number> {
  const key = letter.stored?.key ?? null;
  if (key === null || kindOf(letter) !== 'stored') return 0;

  // Messages that arrive together share `receivedAt`. If they also failed together, either may be the older one.
  const isOlder = ({ id, receivedAt, deadLetteredAt }: DeadLetteredMessage) =>
    id !== letter.id && (+receivedAt - +letter.receivedAt || +deadLetteredAt - +letter.deadLetteredAt) <= 0;
  let count = 0;
  for await (const page of deadLetterPages(inbox, { consumers: [letter.consumer], keys: [key] })) {
    count += page.filter(other => kindOf(other) === 'stored' && isOlder(other)).length;
  }

  return count;
}

const maxExaminedForKeys = 1000;

/** Says what a filter by key leaves out, with the number of dead letters without a key that match its other conditions. */
export async function keyFilterNote(inbox: Pick<Inbox, 'list'>, { keys: _, ...others }: InboxFilter): Promise<string> {
  let [examined, count, isMore] = [0, 0, false];
  for await (const page of deadLetterPages(inbox, others)) {
    isMore = examined >= maxExaminedForKeys;
    if (isMore) break;
    examined += page.length;
    count += page.filter(({ stored }) => (stored?.key ?? null) === null).length;
  }

  const rule = 'A key selects only dead letters that were stored with that key.';
  const number = `${isMore ? 'At least ' : ''}${count.toLocaleString('en')}`;
  return count === 0
    ? rule
    : `${rule} ${number} ${count === 1 ? 'has' : 'have'} no stored key, so no key selects ${count === 1 ? 'it' : 'them'}.`;
}

export interface SelectionReplay extends BulkAnswer {
  /** Stored messages that are now queued for their consumer. */
  readonly queued: number;
  /** Unstored messages that the relay resends from this database's outbox. */
  readonly resent: number;
  /** Unstored messages that were reset, and that their broker must redeliver. */
  readonly waitsForDelivery: number;
  /** Left unchanged. */
  readonly unreadable: number;
}

interface ReplayOptions {
  readonly actor?: string;
  /** The most messages to replay. Another call continues with the next oldest. */
  readonly limit?: number;
  /** Called with the running totals. If it throws, the replay stops and rejects with that error. */
  readonly onProgress?: (soFar: SelectionReplay) => void;
}

/** Replays the matching dead letters, stored or not, oldest first. */
export async function replaySelection(
  inbox: Inbox,
  filter: InboxFilter,
  options: ReplayOptions,
): Promise<SelectionReplay> {
  const { onProgress, limit = Infinity, ...by } = options;
  const total = { matched: 0, queued: 0, resent: 0, waitsForDelivery: 0, unreadable: 0 };
  const soFar = () => ({ ...total, affected: total.queued + total.resent + total.waitsForDelivery });

  const singles: Array<{ id: string; consumer: string; at: number }> = [];
  for await (const page of deadLetterPages(inbox, filter)) {
    total.matched += page.length;
    for (const { id, consumer, receivedAt, stored } of page) {
      if (stored?.isReplayable === false) total.unreadable++;
      else if (!stored || !inbox.replayAll) singles.push({ id, consumer, at: receivedAt.getTime() });
    }
    onProgress?.(soFar());
  }

  // The relay resends each message at once, so this order is their keys' order. The sort is stable: messages that were
  // received in the same millisecond stay in the order in which they failed. Unstored messages go before stored ones,
  // because they usually predate `keepDeadLetters`.
  singles.reverse().sort((a, b) => a.at - b.at);
  for (const { id, consumer } of singles.slice(0, limit)) {
    const answer = await inbox.replay(id, consumer, by);
    if (answer === 'resent') total.resent++;
    if (answer === 'waits_for_delivery') total.waitsForDelivery++;
    onProgress?.(soFar());
  }

  if (inbox.replayAll && singles.length < limit && total.matched > singles.length + total.unreadable) {
    const { affected } = await inbox.replayAll(filter, {
      ...by,
      limit: limit === Infinity ? 'all' : limit - singles.length,
      onProgress: ({ affected }) => {
        total.queued = affected;
        onProgress?.(soFar());
      },
    });
    total.queued = affected;
  }

  return soFar();
}

/** Yields all matching dead letters, the most recent first. */
export async function* deadLetterPages(
  inbox: Pick<Inbox, 'list'>,
  filter: InboxFilter,
): AsyncGenerator<readonly DeadLetteredMessage[]> {
  let cursor: string | null | undefined;
  while (cursor !== null) {
    const page = await inbox.list(filter, { limit: 200, ...(cursor !== undefined && { cursor }) });
    yield page.messages;
    cursor = page.next;
  }
}
