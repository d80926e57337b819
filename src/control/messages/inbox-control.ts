import { checkKnown } from '../../core/basics/known-options.ts';
import type { DeadLetteredMessage, InboxFilter, InboxQueries, ReplayAnswer } from '../../core/contracts/messages.ts';
import type { EventEmitter } from '../../core/events/event-stream.ts';
import { checkedText } from '../../core/job/option-checks.ts';
import { checkedList, messagePage, type MessagePageOptions } from './message-pages.ts';
import { doneBy, type ActorOption } from '../actor.ts';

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
