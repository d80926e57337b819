import { asDate } from '../../core/input/instant.ts';
import { isPreviewBound, type StartedReplay } from '../../core/internal-api/inbox-summary.ts';
import {
  ReplayOutOfOrderError,
  type BulkAnswer,
  type DeadLetteredMessage,
  type InboxControl,
  type InboxFilter,
} from '../../index.ts';
import { numberText } from './format.ts';

export type DeadLetterKind = 'stored' | 'replaying' | 'unstored' | 'unreadable';

export function kindOf({ stored }: Pick<DeadLetteredMessage, 'stored'>): DeadLetterKind {
  if (stored === undefined) return 'unstored';
  if (!stored.isReplayable) return 'unreadable';

  return stored.isReplaying ? 'replaying' : 'stored';
}

/** Whether its replay needs `outOfOrder`. */
export function gaveUpKey({ stored }: Pick<DeadLetteredMessage, 'stored'>): boolean {
  return kindOf({ stored }) === 'stored' && stored!.key !== null && stored!.isOrdered !== false && !stored!.holdsKey;
}

/** Says what an operator accepts with `outOfOrder`. */
export function outOfOrderWarning(count: number): string {
  const letters = count === 1 ? 'dead letter gave up its key' : 'dead letters gave up their keys';
  return `${numberText(count)} ${letters}, so a replay may run after newer messages of the same key, and overwrite their changes.`;
}

export interface SelectionPreview {
  readonly matched: number;
  /** Whether the counts leave out older matches. */
  readonly isMore: boolean;
  readonly counts: Readonly<Record<DeadLetterKind, number>>;
  /** The replays that have started, and so aren't listed. Only a discard matches them. */
  readonly started: Readonly<Record<StartedReplay['status'], number>> & { readonly ids: readonly string[] };
  /** The stored ones that gave up their key. */
  readonly released: number;
  /** The most recent few. Not masked. */
  readonly sample: readonly DeadLetteredMessage[];
  /** Add it to the filter of the change, to exclude the messages that are dead-lettered after the preview. */
  readonly before: Date;
}

const sampleSize = 3;

/** Counts the matching dead letters by kind, and stops once there are more than `upTo`. */
export async function previewSelection(
  inbox: InboxControl,
  filter: InboxFilter,
  upTo = Infinity,
  action: 'replay' | 'discard' = 'replay',
): Promise<SelectionPreview> {
  const counts = { stored: 0, replaying: 0, unstored: 0, unreadable: 0 };
  const sample: DeadLetteredMessage[] = [];
  let [matched, released, isMore] = [0, 0, false];
  for await (const page of deadLetterPages(inbox, filter)) {
    isMore = matched >= upTo;
    if (isMore) break;
    page.forEach(letter => counts[kindOf(letter)]++);
    released += page.filter(gaveUpKey).length;
    sample.push(...page.slice(0, sampleSize - sample.length));
    matched += page.length;
  }

  const replays = action === 'discard' ? await inbox.startedReplays(filter) : [];
  const started = { retrying: 0, running: 0, uncertain: 0, ids: replays.map(({ id }) => id) };
  replays.forEach(({ status }) => started[status]++);
  // The bound comes from the rows, because this machine's clock may differ from the consumers'.
  const newest = sample[0]?.deadLetteredAt.getTime() ?? -1;
  const before = new Date(replays.reduce((at, { receivedAt }) => Math.max(at, receivedAt.getTime()), newest) + 1);

  return { matched: matched + replays.length, isMore, counts, started, released, sample, before };
}

/** Limits a filter to the upper bound of its preview, unless its own is earlier. */
export function limitedTo(filter: InboxFilter, until: Date | undefined): InboxFilter {
  const { before } = filter;
  const bound = { before: until, [isPreviewBound]: before === undefined };

  return until === undefined || (before !== undefined && asDate(before) < until) ? filter : { ...filter, ...bound };
}

const maxExaminedForKeys = 1000;

/** Says what a filter by key leaves out, with the number of dead letters without a key that match its other conditions. */
export async function keyFilterNote(inbox: InboxControl, { keys: _, ...others }: InboxFilter): Promise<string> {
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
  readonly outOfOrder?: boolean;
  /** Called with the running totals. If it throws, the replay stops and rejects with that error. */
  readonly onProgress?: (soFar: SelectionReplay) => void;
}

/** Replays the matching dead letters, stored or not, oldest first. @throws ReplayOutOfOrderError before any change */
export async function replaySelection(
  inbox: InboxControl,
  filter: InboxFilter,
  options: ReplayOptions,
): Promise<SelectionReplay> {
  const { onProgress, limit = Infinity, ...by } = options;
  const { matched, unstored, unreadable, released } = await inbox.count(filter);
  if (released > 0 && !by.outOfOrder) {
    throw new ReplayOutOfOrderError(released);
  }

  const total = { matched, queued: 0, resent: 0, waitsForDelivery: 0, unreadable };
  const soFar = () => ({ ...total, affected: total.queued + total.resent + total.waitsForDelivery });
  const singles: Array<{ id: string; consumer: string; at: number }> = [];
  // Only unstored messages need the list, which takes far longer than a count.
  for await (const page of unstored === 0 ? [] : deadLetterPages(inbox, filter)) {
    for (const { id, consumer, receivedAt, stored } of page) {
      if (stored === undefined) singles.push({ id, consumer, at: receivedAt.getTime() });
    }
    onProgress?.(soFar());
  }

  // The relay resends each message at once, so this order is their keys' order. The sort is stable: messages that were
  // received in the same millisecond stay in the order in which they failed.
  singles.reverse().sort((a, b) => a.at - b.at);
  for (const single of singles.slice(0, limit)) {
    const answer = await inbox.replay(single.id, single.consumer, by);
    if (answer === 'resent') total.resent++;
    if (answer === 'waits_for_delivery') total.waitsForDelivery++;
    onProgress?.(soFar());
  }

  if (singles.length < limit && matched > unstored + unreadable) {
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
  inbox: InboxControl,
  filter: InboxFilter,
): AsyncGenerator<readonly DeadLetteredMessage[]> {
  let cursor: string | null | undefined;
  while (cursor !== null) {
    const page = await inbox.list(filter, { limit: 200, ...(cursor !== undefined && { cursor }) });
    yield page.messages;
    cursor = page.next;
  }
}
