import { listAdvice } from '../core/input/list-advice.ts';
import type { Micros } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import { isStorable } from '../core/basics/text.ts';
import type {
  DeadLetteredMessage,
  InboxFilter,
  InboxQueries,
  MessagePosition,
  OutboxCounts,
  OutboxFilter,
  OutboxMessageSnapshot,
  OutboxQueries,
  ReplayAnswer,
} from '../core/contracts/messages.ts';
import type { Store } from '../core/contracts/store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import { byFinishTime, searchMessages, type MessageQuery } from '../core/input/message-search.ts';
import { checkedInstant, checkedInteger, checkedText } from '../core/job/option-checks.ts';
import { nextTurn } from '../core/loops/waiting.ts';
import { outboxStates, stopCodes, type Message } from '../core/messages/message.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { bulkActor, bulkBatch, checkedBulk, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import type { PageOptions } from './jobs/job-lists.ts';
import { checkUnsetConditions, maxTextLength } from './jobs/job-filter.ts';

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
   */
  resend(filter: Omit<OutboxFilter, 'states'>, options: BulkOptions): Promise<BulkAnswer>;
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

    return withOutbox(operation, async ({ outbox, jobs, events, logger }) => {
      const found = checkedFilter(filter, knownOfChanges);
      checkUnsetConditions(logger, operation, filter);
      const { limit, preview, actor = null, onProgress } = checkedBulk(options);
      const { matched, affected: open } = await outbox.changeable(found, to);
      if (preview) {
        return { matched, affected: Math.min(open, limit) };
      }
      const getActor = bulkActor(jobs, to === 'resent' ? 'resend_message' : 'discard_message', () => found, options);
      const affected = await inBatches(
        open === 0 ? 0 : limit,
        open,
        async batchSize => outbox.change(found, { to, ...(await getActor()), limit: batchSize }),
        soFar => onProgress?.({ matched, affected: soFar }),
      );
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

/** One page of dead-lettered messages. */
export interface InboxPage {
  /** Most recently failed first. */
  readonly messages: readonly DeadLetteredMessage[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

/** Lets operators manage received messages that failed permanently. */
export interface InboxControl {
  /** Lists dead-lettered messages, and unprocessed ones that reached their broker's delivery limit, in pages. */
  list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
  /**
   * Resets a message so that its next delivery is handled like the first. If it was sent from this database, it is also
   * resent; otherwise redeliver it from your broker, for example from its dead-letter queue.
   */
  replay(messageId: string, consumer: string, options?: ActorOption): Promise<ReplayAnswer>;
}

type WithInbox = <T>(
  operation: string,
  work: (stores: { readonly inbox: InboxQueries; readonly events: EventEmitter }) => Promise<T>,
) => Promise<T>;

export function inboxControlOf(withInbox: WithInbox): InboxControl {
  return Object.freeze({
    list: (filter: InboxFilter = {}, page: MessagePageOptions = {}) => {
      return withInbox('inbox.list()', ({ inbox }) => {
        const { consumers, names } = checkKnown(filter, ['consumers', 'names']);
        checkedList('consumers', consumers);
        checkedList('names', names);
        return messagePage(page, (after, limit) => inbox.list(filter, after, limit));
      });
    },
    [searchMessages]: (query: MessageQuery) => {
      return withInbox('inbox.list()', ({ inbox }) => {
        if (query.by === 'text' && (query.text.length > maxTextLength || !isStorable(query.text))) {
          throw new InvalidOptionError('text', `have at most ${maxTextLength} characters, without NUL`, query.text);
        }
        return inbox.search(query);
      });
    },
    replay: (messageId: string, consumer: string, options: ActorOption = {}) => {
      return withInbox('inbox.replay()', async ({ inbox, events }) => {
        const key = { messageId: checkedText('messageId', messageId), consumer: checkedText('consumer', consumer) };
        const by = doneBy(options);
        const answer = await inbox.replay(key.messageId, key.consumer, by);
        if (answer === 'resent' || answer === 'waits_for_delivery') {
          events.emit({ event: 'message_replayed', ...key, actor: by.actor ?? null, answer });
        }

        return answer;
      });
    },
  });
}

/** Pagination of `outbox.list()`, `inbox.list()` and `admin.audit()`, which have no `order` option. */
export type MessagePageOptions = Pick<PageOptions, 'cursor' | 'limit'>;

const defaultLimit = 50;
const maxLimit = 200;
const maxValues = 1000;

type Listed<S> = ReadonlyArray<{ readonly message: S; readonly position: MessagePosition }>;

/** Reads one page of messages, with the cursor of the next. */
async function messagePage<S>(
  options: MessagePageOptions,
  list: (after: MessagePosition | null, limit: number) => Promise<Listed<S>>,
): Promise<{ readonly messages: readonly S[]; readonly next: string | null }> {
  const { cursor, limit = defaultLimit } = checkKnown(options, ['cursor', 'limit']);
  checkedInteger('limit', limit, 1, maxLimit);

  const listed = await list(cursor === undefined ? null : positionOf(cursor), limit + 1);
  const page = listed.slice(0, limit);

  return Object.freeze({
    messages: Object.freeze(page.map(({ message }) => message)),
    next: listed.length > limit ? cursorOf(page.at(-1)!.position) : null,
  });
}

/** @throws InvalidOptionError */
export function checkedList(field: string, values: readonly string[] | undefined, known?: readonly string[]): void {
  const isValue = (value: unknown) =>
    typeof value === 'string' && isStorable(value) && (known?.includes(value) ?? true);
  if (values !== undefined && (!Array.isArray(values) || values.length > maxValues || !values.every(isValue))) {
    const rule =
      known === undefined ? `be an array of up to ${maxValues} strings` : `be an array of ${known.join(', ')}`;
    throw new InvalidOptionError(field, rule, values, { advice: listAdvice(values, isValue) });
  }
}

function cursorOf({ at, id, consumer }: MessagePosition): string {
  return Buffer.from(JSON.stringify([at, id, consumer]), 'utf8').toString('base64url');
}

/** @throws InvalidOptionError for an invalid cursor */
function positionOf(cursor: string): MessagePosition {
  try {
    const [at, id, consumer, ...rest] = JSON.parse(Buffer.from(cursor, 'base64url').toString('utf8')) as unknown[];
    const isText = (value: unknown): value is string => typeof value === 'string' && isStorable(value);
    if (Number.isSafeInteger(at) && isText(id) && isText(consumer) && rest.length === 0) {
      return { at: at as Micros, id, consumer };
    }
  } catch {
    // Falls through to the error below.
  }

  throw new InvalidOptionError('cursor', 'be the `next` of a previous page', cursor);
}
