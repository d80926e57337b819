import { isPreviewBound, type StartedReplay } from '../../core/internal-api/inbox-summary.ts';
import { holdsBack } from '../../core/internal-api/keys.ts';
import type { BulkAnswer, DeadLetteredMessage, InboxControl, InboxFilter } from '../../index.ts';
import { numberText } from './format.ts';

export type DeadLetterKind = 'stored' | 'replaying' | 'unstored' | 'unreadable';

export function kindOf({ stored }: Pick<DeadLetteredMessage, 'stored'>): DeadLetterKind {
  if (stored === undefined) return 'unstored';
  if (!stored.isReplayable) return 'unreadable';

  return stored.isReplaying ? 'replaying' : 'stored';
}

/** Whether a replay would queue it, in the order of its key. */
function isOrdered({ stored }: DeadLetteredMessage): boolean {
  return stored !== undefined && kindOf({ stored }) === 'stored' && hasOrder(stored);
}

function hasOrder({ key, isOrdered }: NonNullable<DeadLetteredMessage['stored']>): boolean {
  return key !== null && isOrdered !== false;
}

/** `at` is when it was received, in ms. */
interface Arrival {
  readonly id: string;
  readonly consumer: string;
  readonly at: number;
}

function arrivalOf({ id, consumer, receivedAt }: DeadLetteredMessage): Arrival {
  return { id, consumer, at: receivedAt.getTime() };
}

/** For each consumer, when the oldest of its unstored messages that wait for a redelivery was received, in ms. */
export type Waiting = ReadonlyMap<string, number>;

/** The key of an unstored message is unknown, so any later ordered message of its consumer could overtake it. */
function isBehind(waiting: Waiting, { consumer, at }: Arrival): boolean {
  return at >= (waiting.get(consumer) ?? Infinity);
}

export interface SelectionPreview {
  readonly matched: number;
  /** Whether the counts leave out older matches. */
  readonly isMore: boolean;
  readonly counts: Readonly<Record<DeadLetterKind, number>>;
  /** The replays that have started, and so aren't listed. Only a discard matches them. */
  readonly started: Readonly<Record<StartedReplay['status'], number>> & { readonly ids: readonly string[] };
  /** The stored ones that are replayed in the order of their key. */
  readonly ordered: readonly Arrival[];
  /** The unstored ones, if this database's outbox can resend none of them. */
  readonly mayWait: Waiting;
  /** Whether an unstored one follows a stored one with a key, and so could overtake it. Holding back can't prevent that. */
  readonly isInterleaved: boolean;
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
  const ordered: Arrival[] = [];
  const mayWait = new Map<string, number>();
  const newestUnstored = new Map<string, number>();
  const replaying: Arrival[] = [];
  let [matched, isMore] = [0, false];
  for await (const page of deadLetterPages(inbox, filter)) {
    isMore = matched >= upTo;
    if (isMore) break;
    for (const letter of page) {
      counts[kindOf(letter)]++;
      const arrival = arrivalOf(letter);
      if (isOrdered(letter)) ordered.push(arrival);
      if (letter.stored?.isReplaying && hasOrder(letter.stored)) replaying.push(arrival);
      if (letter.stored !== undefined) continue;

      if (!isBehind(mayWait, arrival)) mayWait.set(arrival.consumer, arrival.at);
      newestUnstored.set(arrival.consumer, Math.max(newestUnstored.get(arrival.consumer) ?? 0, arrival.at));
    }
    sample.push(...page.slice(0, sampleSize - sample.length));
    matched += page.length;
  }

  const replays = action === 'discard' ? await inbox.startedReplays(filter) : [];
  const started = { retrying: 0, running: 0, uncertain: 0, ids: replays.map(({ id }) => id) };
  replays.forEach(({ status }) => started[status]++);
  // The bound comes from the rows, because this machine's clock may differ from the consumers'.
  const newest = sample[0]?.deadLetteredAt.getTime() ?? -1;
  const before = new Date(replays.reduce((at, { receivedAt }) => Math.max(at, receivedAt.getTime()), newest) + 1);
  const isInterleaved = [...ordered, ...replaying].some(({ consumer, at }) => at < (newestUnstored.get(consumer) ?? 0));
  return {
    matched: matched + replays.length,
    isMore,
    counts,
    started,
    ordered,
    mayWait,
    isInterleaved,
    sample,
    before,
  };
}

/** Limits a filter to the upper bound of its preview, unless its own is earlier. */
export function limitedTo(filter: InboxFilter, until: Date | undefined): InboxFilter {
  const { before } = filter;
  const bound = { before: until, [isPreviewBound]: before === undefined };

  return until === undefined || (before !== undefined && before < until) ? filter : { ...filter, ...bound };
}

export const interleavedWarning =
  'Some unstored messages are newer than stored ones, and could run before them. To keep the order, redeliver them first, so that a consumer with keepDeadLetters stores them, and replay afterwards.';

/** Empty if every stored message that a replay would queue has an order. */
export function unorderedWarnings({ counts, ordered, isMore }: SelectionPreview): string[] {
  const count = counts.stored - ordered.length;
  const letters = `${numberText(count, isMore)} ${count === 1 ? 'was' : 'were'} stored without a key or without order`;

  return count === 0 ? [] : [`${letters}, and will run concurrently with the others, in any order.`];
}

/** Counts the stored messages that a replay holds back for any of the waiting ones. */
export function countHeldBack({ ordered }: Pick<SelectionPreview, 'ordered'>, ...waiting: readonly Waiting[]): number {
  return ordered.filter(letter => waiting.some(each => isBehind(each, letter))).length;
}

/** Says which older dead letters the selection leaves out, and its ordered ones would overtake. */
export async function leftOutWarnings(
  inbox: InboxControl,
  filter: InboxFilter,
  { ordered, isMore }: SelectionPreview,
): Promise<string[]> {
  const isComplete = Object.keys(filter).every(condition => condition === 'consumers');
  if (isComplete || ordered.length === 0) return [];

  const overtaken = await inbox.overtaken(filter, ordered);
  const warning = (field: 'stored' | 'unselectedUnstored', which: string) => {
    const count = overtaken.reduce((sum, each) => sum + each[field], 0);
    const older = `${isMore ? 'at least ' : ''}${count.toLocaleString('en')} older dead letter${count === 1 ? '' : 's'}`;
    return count === 0 ? [] : [`The selection leaves out ${older} ${which}`];
  };

  return [
    ...warning('stored', 'of its keys, and would run first. To keep the order, select only by consumer or key.'),
    ...warning(
      'unselectedUnstored',
      'without stored content, whose key is unknown. To keep the order, select only by consumer.',
    ),
  ];
}

/** Counts the older stored dead letters of the same consumer and key that a replay of only `letter` would overtake. */
export async function countOvertaken(inbox: InboxControl, letter: DeadLetteredMessage): Promise<number> {
  const filter = { consumers: [letter.consumer], ids: [letter.id] };
  const overtaken = isOrdered(letter) ? await inbox.overtaken(filter, [arrivalOf(letter)]) : undefined;

  return overtaken?.[0]?.stored ?? 0;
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
  /** Stored messages that are unchanged, because they could overtake those. Present only if there are any. */
  readonly heldBack?: number;
  /** Left unchanged. */
  readonly unreadable: number;
}

interface ReplayOptions {
  readonly actor?: string;
  /** The most messages to replay. Another call continues with the next oldest. */
  readonly limit?: number;
  /** What earlier calls for this selection have reset, which is no longer listed. This call adds to it. */
  readonly waiting?: Map<string, number>;
  /** Called with the running totals. If it throws, the replay stops and rejects with that error. */
  readonly onProgress?: (soFar: SelectionReplay) => void;
}

/** Replays the matching dead letters, stored or not, oldest first. Holds back those that could overtake a redelivery. */
export async function replaySelection(
  inbox: InboxControl,
  filter: InboxFilter,
  options: ReplayOptions,
): Promise<SelectionReplay> {
  const { onProgress, limit = Infinity, waiting = new Map<string, number>(), ...by } = options;
  const total = { matched: 0, queued: 0, resent: 0, waitsForDelivery: 0, unreadable: 0 };
  let heldBack = 0;
  const soFar = () => {
    const affected = total.queued + total.resent + total.waitsForDelivery;
    return { ...total, affected, ...(heldBack > 0 && { heldBack }) };
  };

  const singles: Arrival[] = [];
  const ordered: Arrival[] = [];
  // Only unstored messages need the list, which takes far longer than a count.
  const counts = waiting.size === 0 ? await inbox.count(filter) : undefined;
  const isAllStored = counts?.unstored === 0;
  if (isAllStored) Object.assign(total, { matched: counts.matched, unreadable: counts.unreadable });
  for await (const page of isAllStored ? [] : deadLetterPages(inbox, filter)) {
    total.matched += page.length;
    for (const letter of page) {
      if (letter.stored?.isReplayable === false) total.unreadable++;
      else if (!letter.stored) singles.push(arrivalOf(letter));
      else if (isOrdered(letter)) ordered.push(arrivalOf(letter));
    }
    onProgress?.(soFar());
  }

  // The relay resends each message at once, so this order is their keys' order. The sort is stable: messages that were
  // received in the same millisecond stay in the order in which they failed. Unstored messages go before stored ones,
  // because they usually predate `keepDeadLetters`.
  singles.reverse().sort((a, b) => a.at - b.at);
  heldBack = countHeldBack({ ordered }, waiting);
  for (const single of singles.slice(0, limit)) {
    const answer = await inbox.replay(single.id, single.consumer, by);
    if (answer === 'resent') total.resent++;
    if (answer === 'waits_for_delivery') total.waitsForDelivery++;
    // A concurrent call may have reset it first.
    if (answer !== 'resent' && !isBehind(waiting, single)) {
      waiting.set(single.consumer, single.at);
      heldBack = countHeldBack({ ordered }, waiting);
    }
    onProgress?.(soFar());
  }

  if (singles.length < limit && total.matched > singles.length + total.unreadable + heldBack) {
    const held = new Set(
      ordered.filter(each => isBehind(waiting, each)).map(({ consumer, id }) => `${consumer}\0${id}`),
    );
    const internal = { [holdsBack]: (consumer: string, id: string) => held.has(`${consumer}\0${id}`) };
    const { affected } = await inbox.replayAll(filter, {
      ...by,
      ...internal,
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
