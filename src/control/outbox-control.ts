import { checkKnown } from '../core/basics/known-options.ts';
import type { Logger } from '../core/basics/logger.ts';
import type {
  OutboxCounts,
  OutboxFilter,
  OutboxMessageSnapshot,
  OutboxQueries,
} from '../core/contracts/outbox-queries.ts';
import type { AuditQueries } from '../core/contracts/audit-queries.ts';
import type { EventEmitter } from '../core/events/emit-job-events.ts';
import { nextTurn } from '../core/loops/next-turn.ts';
import { checkedInstant, checkedText } from '../core/job/option-checks.ts';
import type { Message } from '../core/messages/message.ts';
import { outboxStates, stopCodes } from '../core/messages/outbox-states.ts';
import { bulkDoer } from './bulk-doer.ts';
import { bulkBatch, checkedBulk, type BulkAnswer, type BulkOptions } from './bulk.ts';
import { checkedList, messagePage, type MessagePageOptions } from './message-pages.ts';
import { warnOfUndefined } from './undefined-filter.ts';

export interface OutboxPage {
  /** Newest first. */
  readonly messages: readonly OutboxMessageSnapshot[];
  /** Null: this was the last page. */
  readonly next: string | null;
}

/**
 * The outgoing messages of the database, for operators. `resend` and `discard` change at most `limit` of what matches, in no
 * promised order, and answer how many they looked at and how many they changed.
 */
export interface OutboxControl {
  /** Without `states`, those that wait for a person. Never with their contents. */
  list(filter?: OutboxFilter, page?: MessagePageOptions): Promise<OutboxPage>;
  /** A message with its content; null if there is none. */
  get(id: string): Promise<(OutboxMessageSnapshot & Message) | null>;
  counts(): Promise<OutboxCounts>;
  /** Sends messages in `review` again, with the same id and content. Messages with a key keep their place. */
  resend(filter: Omit<OutboxFilter, 'states'>, options: BulkOptions): Promise<BulkAnswer>;
  /**
   * Gives up messages that are `pending` or in `review`, for good. Those behind them, with the same key, go on. They are deleted
   * after the relay's `retention`.
   */
  discard(filter: Omit<OutboxFilter, 'states'>, options: BulkOptions): Promise<BulkAnswer>;
}

type WithOutbox = <T>(
  operation: string,
  work: (stores: {
    readonly outbox: OutboxQueries;
    readonly jobs: Pick<AuditQueries, 'noteCall'>;
    readonly events: EventEmitter;
    readonly logger: Logger;
  }) => Promise<T>,
) => Promise<T>;

export function outboxControlOf(withOutbox: WithOutbox): OutboxControl {
  const change = (to: 'resent' | 'discarded', filter: OutboxFilter, options: BulkOptions) => {
    const operation = `outbox.${to === 'resent' ? 'resend' : 'discard'}()`;

    return withOutbox(operation, async ({ outbox, jobs, events, logger }) => {
      const found = checkedFilter(filter, knownOfChanges);
      warnOfUndefined(logger, operation, filter);
      const { limit, preview, actor = null, onProgress } = checkedBulk(options);
      const { matched, affected: open } = await outbox.changeable(found, to);
      if (preview) {
        return { matched, affected: Math.min(open, limit) };
      }
      const doer = bulkDoer(jobs, to === 'resent' ? 'resend_message' : 'discard_message', found, options);
      const affected = await inBatches(
        open === 0 ? 0 : limit,
        open,
        async some => outbox.change(found, { to, ...(await doer()), limit: some }),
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
        return messagePage(page, (after, limit) => outbox.list(found, after, limit));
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
  tell: (soFar: number) => void,
): Promise<number> {
  let soFar = 0;
  while (soFar < limit) {
    const most = Math.min(bulkBatch, limit - soFar);
    const changed = await change(most);
    soFar += changed;
    tell(soFar);
    // A batch is also short when one of its messages left the filter during the statement.
    if (changed === 0 || (changed < most && soFar >= expected)) {
      break;
    }
    // On SQLite no statement gives way to timers.
    await nextTurn();
  }

  return soFar;
}

const knownOfChanges: ReadonlyArray<keyof OutboxFilter> = ['ids', 'reasons', 'names', 'destinations', 'keys', 'createdFrom', 'createdBefore']; // prettier-ignore
const knownFields: ReadonlyArray<keyof OutboxFilter> = ['states', ...knownOfChanges];

/** @throws InvalidOptionError for a field that is none, so that a typo doesn't widen what is changed */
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
