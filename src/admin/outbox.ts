import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { refuseUnset } from '../core/basics/refuse-unset.ts';
import type { Logger } from '../core/basics/logger.ts';
import type { OutboxCounts, OutboxFilter, OutboxMessageSnapshot, OutboxQueries } from '../core/contracts/messages.ts';
import type { Store } from '../core/contracts/store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import { byFinishTime } from '../core/internal-api/message-search.ts';
import { checkedInstant, checkedText } from '../core/job/option-checks.ts';
import { nextTurn } from '../core/loops/waiting.ts';
import { outboxStates, stopCodes, type Message } from '../core/messages/message.ts';
import { bulkActor, bulkBatch, checkedBulk, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import { checkedList, messagePage, type MessagePageOptions } from './message-lists.ts';

/** One page of outgoing messages. */
export interface OutboxPage {
  /** Newest first. */
  readonly messages: readonly OutboxMessageSnapshot[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

/**
 * Lets operators manage outgoing messages. `resend` and `discard` change at most `limit` matching messages, in no
 * guaranteed order, and return how many matched and how many they changed.
 */
export interface OutboxControl {
  /** Lists messages without their content. Without `states`, it lists those in `review`, which wait for an operator. */
  list(filter?: OutboxFilter, page?: MessagePageOptions): Promise<OutboxPage>;
  /** Returns a message with its content, or null if there is none. */
  get(id: string): Promise<(OutboxMessageSnapshot & Message) | null>;
  /** Counts the unsent messages. */
  counts(): Promise<OutboxCounts>;
  /**
   * Resends messages in the state `review` (they wait for an operator), with the same id and content. A message with an
   * ordering `key` keeps its position among the messages with that key.
   *
   * With `states: ['sent']`, it resends sent messages instead, oldest first, and requires `createdFrom` and `limit: 'all'`.
   * Those with a `sendBefore` count as `matched`, and stay unchanged. Each call sends all of them again.
   *
   * @throws InvalidOptionError before any SQL, also for `states` other than `['review']` or `['sent']`
   */
  resend(filter: OutboxFilter, options: BulkOptions): Promise<BulkAnswer>;
  /**
   * Permanently discards messages that are `pending` or in `review`, which unblocks later messages with the same key.
   * Discarded messages are deleted after the `retention` of the outbox relay (`jobs.relay()`).
   */
  discard(filter: Omit<OutboxFilter, 'states'>, options: BulkOptions): Promise<BulkAnswer>;
}

type WithOutbox = <T>(
  operation: string,
  work: (stores: {
    readonly outbox: OutboxQueries;
    readonly jobs: Pick<Store, 'noteCall'>;
    readonly events: EventEmitter;
    readonly logger: Logger;
  }) => Promise<T>,
) => Promise<T>;

export function outboxControlOf(withOutbox: WithOutbox): OutboxControl {
  const change = (to: 'resent' | 'discarded', filter: OutboxFilter, options: BulkOptions) => {
    const operation = `outbox.${to === 'resent' ? 'resend' : 'discard'}()`;

    return withOutbox(operation, async ({ outbox, jobs, events }) => {
      const { states, ...others } = checkedFilter(filter, to === 'resent' ? knownFields : knownOfChanges);
      refuseUnset(filter);
      const { limit, preview, actor = null, onProgress } = checkedBulk(options);
      const isSent = selectsSent(filter, limit);
      const found = isSent ? { states, ...others } : others;
      const { matched, affected: open } = await outbox.changeable(found, to);
      if (preview) {
        return { matched, affected: Math.min(open, limit) };
      }
      const getActor = bulkActor(jobs, to === 'resent' ? 'resend_message' : 'discard_message', () => found, options);
      const apply = async (batchSize: number, ids?: readonly string[]) =>
        outbox.change({ ...found, ...(ids && { ids }) }, { to, ...(await getActor()), limit: batchSize });
      const report = (soFar: number) => onProgress?.({ matched, affected: soFar });
      const affected = isSent
        ? await inOrder(await outbox.repeatableIds(found), apply, report)
        : await inBatches(open === 0 ? 0 : limit, open, apply, report);
      if (affected > 0) {
        events.emit(
          to === 'resent'
            ? { event: 'messages_resent', actor, resent: affected }
            : { event: 'messages_discarded', actor, discarded: affected },
        );
      }

      return { matched, affected };
    });
  };

  return Object.freeze({
    list: (filter: OutboxFilter = {}, page: MessagePageOptions = {}) => {
      return withOutbox('outbox.list()', ({ outbox }) => {
        const found = { states: ['review'] as const, ...checkedFilter(filter, knownFields) };
        const order = byFinishTime in filter && { [byFinishTime]: true };
        return messagePage(page, (after, limit) => outbox.list({ ...found, ...order }, after, limit));
      });
    },
    get: (id: string) => withOutbox('outbox.get()', ({ outbox }) => outbox.get(checkedText('id', id))),
    counts: () => withOutbox('outbox.counts()', ({ outbox }) => outbox.counts()),
    resend: (filter: OutboxFilter, options: BulkOptions) => change('resent', filter, options),
    discard: (filter: OutboxFilter, options: BulkOptions) => change('discarded', filter, options),
  });
}

/** @throws InvalidOptionError */
function selectsSent({ states = ['review'], createdFrom }: OutboxFilter, limit: number): boolean {
  if (states.length !== 1 || !['review', 'sent'].includes(states[0]!)) {
    throw new InvalidOptionError('states', "be ['review'] or ['sent']", states);
  }
  if (states[0] === 'review') return false;

  if (createdFrom === undefined) {
    throw new InvalidOptionError('createdFrom', "be a Date with `states: ['sent']`", createdFrom);
  }
  if (limit !== Infinity) {
    const advice = 'Another call would select the same messages again. To resend fewer, use `createdBefore`.';
    throw new InvalidOptionError('limit', "be 'all' with `states: ['sent']`", limit, { advice });
  }
  return true;
}

/** A relay sends each batch at once, so the order is that of each key, and a filter would match its messages again. */
async function inOrder(
  ids: readonly string[],
  change: (limit: number, ids: readonly string[]) => Promise<number>,
  onProgress: (soFar: number) => void,
): Promise<number> {
  let soFar = 0;
  for (let start = 0; start < ids.length; start += bulkBatch, await nextTurn()) {
    soFar += await change(bulkBatch, ids.slice(start, start + bulkBatch));
    onProgress(soFar);
  }

  return soFar;
}

/**
 * Changes messages until the limit is reached or none is left, and returns how many it changed.
 *
 * @param expected how many could be changed at the start
 */
async function inBatches(
  limit: number,
  expected: number,
  change: (limit: number) => Promise<number>,
  onProgress: (soFar: number) => void,
): Promise<number> {
  let soFar = 0;
  while (soFar < limit) {
    const batchSize = Math.min(bulkBatch, limit - soFar);
    const changed = await change(batchSize);
    soFar += changed;
    onProgress(soFar);
    // A short batch alone doesn't mean that none is left: one of its messages may have stopped matching the filter
    // during the statement.
    if (changed === 0 || (changed < batchSize && soFar >= expected)) {
      break;
    }
    // SQLite is synchronous: yield to the event loop between batches.
    await nextTurn();
  }

  return soFar;
}

const knownOfChanges: ReadonlyArray<keyof OutboxFilter> = ['ids', 'reasons', 'names', 'destinations', 'keys', 'createdFrom', 'createdBefore']; // prettier-ignore
const knownFields: ReadonlyArray<keyof OutboxFilter> = ['states', ...knownOfChanges];

/** @throws InvalidOptionError for an unknown field, so that a typo can't widen the change */
function checkedFilter(filter: OutboxFilter, known: readonly string[]): OutboxFilter {
  const { ids, states, reasons, names, destinations, keys, createdFrom, createdBefore } = checkKnown(filter, known);
  checkedList('states', states, outboxStates);
  checkedList('reasons', reasons, stopCodes);
  Object.entries({ ids, names, destinations, keys }).forEach(([field, values]) => checkedList(field, values));
  Object.entries({ createdFrom, createdBefore }).forEach(
    ([field, at]) => at !== undefined && checkedInstant(field, at),
  );

  return Object.fromEntries(Object.entries(filter).filter(([, value]) => value !== undefined));
}
