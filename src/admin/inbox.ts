import { asDate, type Instant } from '../core/input/instant.ts';
import type { Clock } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { refuseUnset } from '../core/basics/refuse-unset.ts';
import { isStorable, storable } from '../core/basics/text.ts';
import type {
  DeadLetteredMessage,
  HeldMessageKeys,
  InboxFilter,
  InboxQueries,
  InboxScope,
  OutboxMessageSnapshot,
  ReplayAnswer,
  StoredDeadLetter,
} from '../core/contracts/messages.ts';
import type { Store } from '../core/contracts/store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import {
  byErrorKind,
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
import { checkedInstant, checkedInteger, checkedText } from '../core/job/option-checks.ts';
import { nextTurn } from '../core/loops/waiting.ts';
import type { Message } from '../core/messages/message.ts';
import { doneBy, type ActorOption } from './actor.ts';
import { bulkActor, bulkBatch, checkedBulk, knownBulkOptions, type BulkAnswer, type BulkOptions } from './jobs/bulk.ts';
import { maxTextLength } from './jobs/job-filter.ts';
import { inboxGroupsOf, listMembers, scopeOfGroup, type InboxGroups } from './message-groups.ts';
import { checkedList, messagePage, type MessagePageOptions } from './message-lists.ts';
import { heldMessageKeys } from './monitoring/overview.ts';

/** One page of dead-lettered messages. */
export interface InboxPage {
  /** Most recently failed first. */
  readonly messages: readonly DeadLetteredMessage[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

/** An option of `inbox.replay()` and `inbox.replayAll()`. */
export interface OutOfOrderOption {
  /**
   * Accepts that a stored dead letter that gave up its key may run after newer messages of that key. A letter gives it up
   * with its handler's own `PermanentError`, and those of version 1.6 and earlier never held it.
   * @default false
   */
  readonly outOfOrder?: boolean;
}

/**
 * Lets operators manage received messages that failed permanently. The bulk calls leave out messages that are
 * dead-lettered while they run, and their `matched` ignores the `limit`. Messages that wait for their key are no dead
 * letters: only `heldKeys()` and `get()` show them, and no call changes them.
 */
export interface InboxControl {
  /** Lists dead-lettered messages, and unprocessed ones that reached their broker's delivery limit, in pages. */
  list(filter?: InboxFilter, page?: MessagePageOptions): Promise<InboxPage>;
  /**
   * Lists the keys that a dead letter holds, and those whose messages no consumer has run for five minutes. To free a
   * key, replay or discard its holder. Without `keys`, a holder for which nothing waits is found only among the 1,000
   * most recent dead letters.
   */
  heldKeys(filter?: Pick<InboxFilter, 'consumers' | 'keys'>): Promise<HeldMessageKeys>;
  /**
   * Has a message handled again, with fresh retries. If it is stored, its consumer needs no broker for that. Otherwise it
   * is resent if it came from this database's outbox, or you must redeliver it from your broker.
   *
   * @throws ReplayOutOfOrderError without `outOfOrder`, if it gave up its key
   */
  replay(messageId: string, consumer: string, options?: ActorOption & OutOfOrderOption): Promise<ReplayAnswer>;
  /** Returns a stored message with its unmasked content, until it is processed or discarded. Otherwise null. */
  get(messageId: string, consumer: string): Promise<(Message & StoredDeadLetter) | null>;
  /**
   * Requests the replay of stored messages, consumer by consumer and oldest first, and doesn't wait for it. Those that were
   * stored without a key or without order run concurrently, in any order. Messages that
   * aren't stored, aren't replayable or already wait for their replay count as `matched`, and stay unchanged.
   *
   * @throws InvalidOptionError before any SQL, also for a condition that is `undefined`
   * @throws ReplayOutOfOrderError without `outOfOrder`, if any match gave up its key, also in a `preview`
   */
  replayAll(filter: InboxFilter, options: BulkOptions & OutOfOrderOption): Promise<BulkAnswer>;
  /**
   * Permanently erases the content and error of dead letters, stored or not, in the order in which they failed. They
   * then count as processed: a redelivery is skipped until `unitOfWork.prune()` deletes the receipt. An unreadable
   * delivery has no message id, so it is handled if it arrives again after `read` was fixed. The messages that wait
   * behind an erased holder then run.
   *
   * With `ids`, it also erases stored messages whose replay waits for a retry, and unstored ones whose
   * replay waits for a delivery. `running` is present if started replays remain, which may still take effect. Even with
   * `ids`, it leaves those whose handler is running, unreadable deliveries, and with `group`, `since` or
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
}

interface InboxStores {
  readonly inbox: InboxQueries;
  readonly jobs: Pick<Store, 'noteCall'>;
  readonly events: EventEmitter;
}

type InternalFilter = InboxFilter & {
  readonly [onlyReceipts]?: readonly ReceiptName[];
  readonly [isPreviewBound]?: boolean;
  readonly [withLaterMembers]?: boolean;
};

type WithInbox = <T>(operation: string, work: (stores: InboxStores) => Promise<T>) => Promise<T>;

export function inboxControlOf(withInbox: WithInbox, clock: Clock): InboxControl {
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
        return inboxGroupsOf(
          inbox,
          checkedFilter(filter),
          checkedInteger('newest', newest, 1, maxGrouped),
          byErrorKind in options,
        );
      });
    },
    heldKeys: (filter: InboxFilter = {}) => {
      return withInbox('inbox.heldKeys()', ({ inbox }) => {
        return heldMessageKeys(inbox, clock, checkedFilter(checkKnown(filter, ['consumers', 'keys'])));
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
    get: (messageId: string, consumer: string) => {
      return withInbox('inbox.get()', ({ inbox }) => {
        return inbox.get(checkedText('messageId', messageId), checkedText('consumer', consumer));
      });
    },
    replay: (messageId: string, consumer: string, options: ActorOption & OutOfOrderOption = {}) => {
      return withInbox('inbox.replay()', async ({ inbox, events }) => {
        const key = { messageId: checkedText('messageId', messageId), consumer: checkedText('consumer', consumer) };
        const { outOfOrder, ...others } = checkKnown(options, ['actor', 'outOfOrder']);
        const by = doneBy(others);
        const answer = await inbox.replay(key.messageId, key.consumer, by, checkedOutOfOrder(outOfOrder));
        if (answer === 'resent' || answer === 'waits_for_delivery') {
          events.emit({ event: 'message_replayed', ...key, actor: by.actor ?? null, answer });
        }

        return answer === 'already_requested' ? 'resent' : answer;
      });
    },
    replayAll: (filter: InboxFilter, options: BulkOptions & OutOfOrderOption) => {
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
  { inbox, jobs }: InboxStores,
  action: 'replay' | 'discard',
  filter: InboxFilter,
  options: BulkOptions & OutOfOrderOption,
  onChanged: (consumer: string, messageId: string) => void,
): Promise<BulkAnswer & { readonly running?: number }> {
  const checked = checkedFilter(refuseUnset(filter, conditions));
  const { outOfOrder, ...others } = checkKnown(options, [
    ...knownBulkOptions,
    ...(action === 'replay' ? ['outOfOrder'] : []),
  ]);
  const { limit, preview, onProgress } = checkedBulk(others);
  const selection = await inbox.select(checked, action, checkedOutOfOrder(outOfOrder));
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
  let affected = 0;
  for await (const batch of selection.batches(() => Math.min(bulkBatch, limit - affected))) {
    const changed = await selection.change(batch, await getActor());
    changed.forEach(id => onChanged(batch.consumer, id));
    affected += changed.length;
    onProgress?.({ matched, affected });
    if (affected === limit) break;
    // SQLite is synchronous: yield to the event loop between batches.
    await nextTurn();
  }

  // Replays change their state during the call, so only a last read tells what is left.
  const running = (await selection.countLeft?.()) ?? 0;
  return { matched: Math.max(matched, affected + running), affected, ...(running > 0 && { running }) };
}

/** @throws InvalidOptionError, because the string 'false' would otherwise accept the risk */
function checkedOutOfOrder(outOfOrder: unknown = false): boolean {
  if (typeof outOfOrder !== 'boolean') {
    throw new InvalidOptionError('outOfOrder', 'be true or false', outOfOrder);
  }

  return outOfOrder;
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

  const copyOf = (value: readonly string[] | Instant) => ('length' in value ? [...value] : asDate(value));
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
