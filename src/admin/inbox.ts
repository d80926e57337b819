import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import { isStorable, storable } from '../core/basics/text.ts';
import type {
  DeadLetteredMessage,
  InboxFilter,
  InboxQueries,
  InboxScope,
  Overtaken,
  OutboxMessageSnapshot,
  ReplayAnswer,
  StoredDeadLetter,
} from '../core/contracts/messages.ts';
import type { Store } from '../core/contracts/store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import {
  isPreviewBound,
  maxGrouped,
  onlyReceipts,
  withLaterMembers,
  type DeadLetterCounts,
  type InboxSummary,
  type ReceiptName,
  type StartedReplay,
} from '../core/internal-api/inbox-summary.ts';
import type { MessageMatches, MessageQuery } from '../core/internal-api/message-search.ts';
import { holdsBack } from '../core/internal-api/keys.ts';
import { checkedInstant, checkedInteger, checkedText } from '../core/job/option-checks.ts';
import { nextTurn } from '../core/loops/waiting.ts';
import type { Message } from '../core/messages/message.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { bulkActor, bulkBatch, checkedBulk, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import { maxTextLength } from './jobs/job-filter.ts';
import { inboxGroupsOf, listMembers, scopeOfGroup, type InboxGroups } from './message-groups.ts';
import { checkedList, messagePage, type MessagePageOptions } from './message-lists.ts';

/** One page of dead-lettered messages. */
export interface InboxPage {
  /** Most recently failed first. */
  readonly messages: readonly DeadLetteredMessage[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

/**
 * Lets operators manage received messages that failed permanently. The bulk calls leave out messages that are
 * dead-lettered while they run, and their `matched` ignores the `limit`.
 */
export interface InboxControl {
  /** Lists dead-lettered messages, and unprocessed ones that reached their broker's delivery limit, in pages. */
  list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
  /**
   * Has a message handled again, with fresh retries. If it is stored (`keepDeadLetters`), its consumer needs no broker
   * for that. Otherwise it is resent if it came from this database's outbox, or you must redeliver it from your broker.
   */
  replay(messageId: string, consumer: string, options?: ActorOption): Promise<ReplayAnswer>;
  /** Returns a stored message with its unmasked content, until it is processed or discarded. Otherwise null. */
  get(messageId: string, consumer: string): Promise<(Message & StoredDeadLetter) | null>;
  /**
   * Requests the replay of stored messages, consumer by consumer and oldest first, and doesn't wait for it. Those that were
   * stored without a key or without order run concurrently, in any order. Messages that
   * aren't stored, aren't replayable or already wait for their replay count as `matched`, and stay unchanged.
   * Logs the warning `replay_overtakes` if it leaves older dead letters behind that may have the key of a queued one.
   * Unstored ones count too, but with `ids` or `keys` it looks for them only among the 100 oldest dead letters.
   *
   * @throws InvalidOptionError before any SQL, also for a condition that is `undefined`
   */
  replayAll(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer>;
  /**
   * Permanently erases the content and error of dead letters, stored or not, in the order in which they failed. They
   * then count as processed: a redelivery is skipped until `unitOfWork.prune()` deletes the receipt. An unreadable
   * delivery has no message id, so it is handled if it arrives again after `read` was fixed.
   *
   * With `ids` or `keys`, it also erases stored messages whose replay waits for a retry, and with `ids` unstored ones whose
   * replay waits for a delivery. `running` is present if started replays remain, which may still take effect. Even with
   * `ids` or `keys`, it leaves those whose handler is running, unreadable Kafka records, and with `group`, `since` or
   * `before` all that may match, because the start of a replay clears the time of the failure.
   *
   * An unstored replay that has been redelivered is a live message again. It stays, and only `ids` count it as `running`.
   *
   * @throws InvalidOptionError before any SQL, also for a condition that is `undefined`
   * @throws SchemaMissingError if there may be content that the database role can't delete
   */
  discard(filter: InboxFilter, options: BulkOptions): Promise<BulkAnswer & { readonly running?: number }>;
  /**
   * Groups the most recent dead letters by consumer, name, and error, including its innermost cause, without numbers
   * and ids. To act on a whole group, pass its `id` as `group` to another method.
   *
   * @param filter.newest how many of the most recent dead letters to examine: 1 to 10,000.
   * @default 1000
   */
  groups(filter?: Omit<InboxFilter, 'group'> & { readonly newest?: number }): Promise<InboxGroups>;
  /** @internal Null if the database role can't read the inbox. */
  summarize(): Promise<InboxSummary | null>;
  /** @internal */
  count(filter: InboxFilter): Promise<DeadLetterCounts>;
  /** @internal @param latest how many of each consumer's replays to examine, from the one that is due last; null for all */
  startedReplays(filter: InboxFilter, latest?: number | null): Promise<readonly StartedReplay[]>;
  /** @internal Searches the inbox and the outbox. */
  search(query: MessageQuery): Promise<MessageMatches<OutboxMessageSnapshot>>;
  /** @internal Counts the dead letters that a replay of `messages` would overtake, for a preview. */
  overtaken(
    filter: InboxFilter,
    messages: readonly ReceiptName[],
  ): Promise<ReadonlyArray<Readonly<Record<'stored' | 'unselectedUnstored', number>>>>;
}

interface InboxStores {
  readonly inbox: InboxQueries;
  readonly jobs: Pick<Store, 'noteCall'>;
  readonly events: EventEmitter;
  readonly logger: Logger;
}

type ReplayOptions = BulkOptions & { readonly [holdsBack]?: (consumer: string, messageId: string) => boolean };

type InternalFilter = InboxFilter & {
  readonly [onlyReceipts]?: readonly ReceiptName[];
  readonly [isPreviewBound]?: boolean;
  readonly [withLaterMembers]?: boolean;
};

type WithInbox = <T>(operation: string, work: (stores: InboxStores) => Promise<T>) => Promise<T>;

export function inboxControlOf(withInbox: WithInbox): InboxControl {
  return Object.freeze({
    list: (filter: InboxFilter = {}, page: MessagePageOptions = {}) => {
      return withInbox('inbox.list()', ({ inbox }) => {
        const scope = checkedFilter(filter);
        return messagePage(page, (after, limit) => {
          return scope.isMember ? listMembers(inbox, scope, after, limit) : inbox.list(scope, after, limit);
        });
      });
    },
    groups: (options: InboxFilter & { readonly newest?: number } = {}) => {
      return withInbox('inbox.groups()', ({ inbox }) => {
        const { newest = 1000, ...filter } = checkKnown(options, [...conditions.filter(x => x !== 'group'), 'newest']);
        return inboxGroupsOf(inbox, checkedFilter(filter), checkedInteger('newest', newest, 1, maxGrouped));
      });
    },
    summarize: () => withInbox('inbox.list()', ({ inbox }) => inbox.summary()),
    count: (filter: InboxFilter) => {
      return withInbox('inbox.list()', ({ inbox }) => inbox.count(checkedFilter(filter)));
    },
    startedReplays: (filter: InboxFilter, latest: number | null = null) => {
      return withInbox('inbox.list()', ({ inbox }) => inbox.startedReplays(checkedFilter(filter), latest));
    },
    search: (query: MessageQuery) => {
      return withInbox('inbox.list()', ({ inbox }) => {
        if (query.by === 'text' && (query.text.length > maxTextLength || !isStorable(query.text))) {
          throw new InvalidOptionError('text', `have at most ${maxTextLength} characters, without NUL`, query.text);
        }
        return inbox.search(query);
      });
    },
    overtaken: (filter: InboxFilter, messages: readonly ReceiptName[]) => {
      return withInbox('inbox.list()', async ({ inbox }) => {
        const order = await inbox.replayOrder(checkedFilter(filter));
        for (const consumer of new Set(messages.map(message => message.consumer))) {
          const ids = messages.filter(message => message.consumer === consumer).map(({ id }) => id);
          for (; ids.length > 0; await nextTurn()) await order.add({ consumer, ids: ids.splice(0, bulkBatch) });
        }

        return order.overtaken();
      });
    },
    get: (messageId: string, consumer: string) => {
      return withInbox('inbox.get()', ({ inbox }) => {
        return inbox.get(checkedText('messageId', messageId), checkedText('consumer', consumer));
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

        return answer === 'already_requested' ? 'resent' : answer;
      });
    },
    replayAll: (filter: InboxFilter, options: BulkOptions) => {
      return withInbox('inbox.replayAll()', stores => {
        return changeAll(stores, 'replay', filter, options, (consumer, messageId) => {
          const actor = options.actor ?? null;
          stores.events.emit({ event: 'message_replayed', messageId, consumer, actor, answer: 'resent' });
        });
      });
    },
    discard: (filter: InboxFilter, options: BulkOptions) => {
      return withInbox('inbox.discard()', async stores => {
        let discarded = 0;
        try {
          return await changeAll(stores, 'discard', filter, options, () => discarded++);
        } finally {
          // The batches before an error have committed.
          if (discarded > 0) {
            stores.events.emit({ event: 'received_messages_discarded', actor: options.actor ?? null, discarded });
          }
        }
      });
    },
  });
}

async function changeAll(
  { inbox, jobs, logger }: InboxStores,
  action: 'replay' | 'discard',
  filter: InboxFilter,
  options: ReplayOptions,
  onChanged: (consumer: string, messageId: string) => void,
): Promise<BulkAnswer & { readonly running?: number }> {
  const checked = checkedBulkFilter(filter);
  const { limit, preview, onProgress } = checkedBulk(options);
  const selection = await inbox.select(checked, action);
  const { matched, changeable } = selection;
  if (preview || changeable === 0) {
    return { matched, affected: Math.min(changeable, limit), ...(selection.running && { running: selection.running }) };
  }

  // `outbox.discard()` records the same action.
  const recorded = { ...options, inbox: true };
  const {
    isMember: _,
    isByFailure: __,
    ...audited
  } = { ...checked, ...(filter.group !== undefined && { group: filter.group }) };
  const getActor = bulkActor(jobs, `${action}_message`, () => audited, recorded);
  const isHeldBack = options[holdsBack];
  const order = action === 'replay' && isHeldBack === undefined ? await inbox.replayOrder(checked) : null;
  let affected = 0;
  for await (const { consumer, ids, replay } of selection.batches(() => Math.min(bulkBatch, limit - affected))) {
    const batch = { consumer, replay, ids: ids.filter(id => !isHeldBack?.(consumer, id)) };
    if (batch.ids.length === 0) continue;
    await order?.add(batch);
    const changed = await selection.change(batch, await getActor());
    changed.forEach(id => onChanged(consumer, id));
    affected += changed.length;
    onProgress?.({ matched, affected });
    if (affected === limit) break;
    // SQLite is synchronous: yield to the event loop between batches.
    await nextTurn();
  }
  (await order?.overtaken())?.forEach(overtaken => warnOfOrder(logger, overtaken));

  // Replays change their state during the call, so only a last read tells what is left.
  const running = (await selection.countLeft?.()) ?? 0;
  return { matched: Math.max(matched, affected + running), affected, ...(running > 0 && { running }) };
}

/** Names no key, because keys may be personal data. */
function warnOfOrder(logger: Logger, { consumer, stored, unstored }: Overtaken): void {
  if (stored + unstored === 0) return;

  logger.warn(
    { event: 'replay_overtakes', consumer, count: stored + unstored },
    `\`inbox.replayAll()\` has queued messages ahead of older dead letters: ${stored} of the same keys that its filter ` +
      `leaves out, and ${unstored} that aren't stored. To keep the order, redeliver the unstored ones first, and select whole keys.`,
  );
}

/** @throws InvalidOptionError for an unset variable or a missing `await`, which would widen the change */
function checkedBulkFilter(filter: InboxFilter): InboxScope {
  if (Object.prototype.toString.call(filter) !== '[object Object]') {
    throw new InvalidOptionError('filter', 'be an object with conditions, or {} for all dead letters', filter);
  }
  const unset = conditions.find(field => field in filter && filter[field] === undefined);
  if (unset !== undefined) {
    throw new InvalidOptionError(unset, 'have a value or be omitted', undefined);
  }

  return checkedFilter(filter);
}

const conditions = ['consumers', 'names', 'ids', 'keys', 'since', 'before', 'group'] as const;

/** Returns a copy, because a bulk call reads the filter again for each batch. @throws InvalidOptionError */
function checkedFilter(filter: InternalFilter): InboxScope {
  const { consumers, names, ids, keys, since, before, group } = checkKnown(filter, conditions);
  Object.entries({ consumers, names, ids }).forEach(([field, values]) => checkedList(field, values));
  // A key may be any string: one that the database can't store is looked up by its hash.
  const areTexts = Array.isArray(keys) && keys.every(key => typeof key === 'string');
  checkedList('keys', areTexts ? keys.map(storable) : keys);
  Object.entries({ since, before }).forEach(([field, at]) => at !== undefined && checkedInstant(field, at));

  const copyOf = (value: readonly string[] | Date) => ('length' in value ? [...value] : new Date(value));
  const given = Object.entries({ consumers, names, ids, keys, since, before });
  const copy: InboxScope = Object.fromEntries(
    given.flatMap(([field, value]) => (value ? [[field, copyOf(value)]] : [])),
  );
  const scope = group === undefined ? copy : scopeOfGroup({ ...copy, group }, filter[withLaterMembers] === true);
  const isByFailure = (group ?? since ?? (filter[isPreviewBound] ? undefined : before)) !== undefined;
  const only = filter[onlyReceipts];

  return { ...scope, isByFailure, ...(only && { isMember: isOneOf(only, scope) }) };
}

function isOneOf(receipts: readonly ReceiptName[], { isMember }: InboxScope): NonNullable<InboxScope['isMember']> {
  const names = new Set(receipts.map(({ id, consumer }) => `${id}\0${consumer}`));
  return letter => names.has(`${letter.id}\0${letter.consumer}`) && isMember?.(letter) !== false;
}
