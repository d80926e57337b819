import { isGroupByKind } from '../../../core/input/message-error-kind.ts';
import type { MessageSelection } from '../../../core/internal-api/message-search.ts';
import {
  InvalidOptionError,
  type BulkOptions,
  type HeldMessageKeys,
  type InboxControl,
  type InboxFilter,
  type OutboxFilter,
  type PageOptions,
} from '../../../index.ts';
import { maskedKeys } from '../queries/held-keys.ts';
import { countInbox, maskedGroups, startedReceipts, unstoredWarning, type GroupChoice } from '../queries/incident.ts';
import { messageReport } from '../queries/message-report.ts';
import { findMessages, hasReceivedMessages, maskedDeadLetters, maskedOutgoing } from '../queries/messages.ts';
import { listDeadLetters, listFailing, type Bounds, type ReceivedFilter } from '../queries/received-messages.ts';
import type { Reader, Source } from './reader.ts';
import { deadLetterPages, keyFilterNote, previewSelection, replaySelection } from '../replay-selection.ts';

type Page = Pick<PageOptions, 'cursor' | 'limit'>;

export type ShownMessages = ReturnType<typeof shownMessages>;

/** All that the dashboard and the CLI can read or change of messages. @throws ScopeError, because messages have no scope */
export function shownMessages(source: Source) {
  const [reader, jobs] = [source.reader, source.allScopes()];
  const { inbox, outbox } = jobs;
  const allowed = <F extends Pick<InboxFilter, 'keys' | 'group'>>(filter: F) => checkedFor(reader, filter);

  const deadLetters = async (filter: InboxFilter, page?: Page) => {
    const { messages, next } = await inbox.list(allowed(filter), page);
    return { messages: await maskedDeadLetters(jobs, messages, reader), next };
  };
  const started = (filter: InboxFilter, latest?: number) => startedReceipts(jobs, allowed(filter), reader, latest);

  return {
    find: (selection: MessageSelection) => findMessages(jobs, selection, reader),
    /** @param extent `page` reads a bounded part of each content */
    report: (id: string, extent: 'whole' | 'page') => messageReport(source, id, extent),

    outboxCounts: () => outbox.counts(),
    outgoing: async (filter: OutboxFilter, page?: Page) => {
      const { messages, next } = await outbox.list(allowed(filter), page);
      return { messages: await maskedOutgoing(jobs, messages, reader), next };
    },
    hasOutgoing: async (filter: OutboxFilter) => (await outbox.list(allowed(filter), { limit: 1 })).messages.length > 0,
    resend: (filter: OutboxFilter, options: BulkOptions) => outbox.resend(allowed(filter), options),
    discard: (filter: OutboxFilter, options: BulkOptions) => outbox.discard(allowed(filter), options),

    hasReceived: () => hasReceivedMessages(jobs),
    countInbox: () => countInbox(jobs),
    countDeadLetters: (filter: InboxFilter) => inbox.count(allowed(filter)),
    deadLetters,
    /** Unlike `deadLetters`, `keys` also selects unstored ones that have their key in this database's outbox. */
    deadLettersByAnyKey: async (filter: ReceivedFilter, bounds: Bounds) => {
      const { list, ...notes } = await listDeadLetters(jobs, allowed(filter), bounds);
      return { ...notes, list: { messages: await maskedDeadLetters(jobs, list.messages, reader), next: list.next } };
    },
    deadLetterIds: async (filter: InboxFilter) => {
      return (await Array.fromAsync(deadLetterPages(inbox, allowed(filter)))).flat().map(({ id }) => id);
    },
    failing: (filter: ReceivedFilter, bounds: Bounds) => listFailing(jobs, allowed(filter), bounds, reader),
    started,
    groups: (filter: InboxFilter, choice?: GroupChoice) => maskedGroups(jobs, allowed(filter), reader, choice),
    heldKeys: async (filter: Pick<InboxFilter, 'consumers' | 'keys'>, limit?: number) => {
      return maskedKeys(jobs, await inbox.heldKeys(allowed(filter)), reader, limit);
    },
    /** Like `heldKeys`, for those that an overview has found. */
    heldKeysOf: (found: HeldMessageKeys, limit: number) => maskedKeys(jobs, found, reader, limit),
    /** A filter by a masked key must match nothing, or a user could confirm a guess of the secret in it. */
    isVisibleKey: async (key: string) => {
      const { messages } = await deadLetters({ keys: [key] }, { limit: 10 });
      return (messages.length > 0 ? messages : await started({ keys: [key] })).some(each => each.key === key);
    },

    preview: async (filter: InboxFilter, action: 'replay' | 'discard', upTo?: number) => {
      const { sample, ...counts } = await previewSelection(inbox, allowed(filter), upTo, action);
      return { ...counts, sample: await maskedDeadLetters(jobs, sample, reader) };
    },
    keyFilterNote: (filter: InboxFilter) => keyFilterNote(inbox, allowed(filter)),
    unstoredWarning: (filter: InboxFilter) => unstoredWarning(jobs, filter),
    replay: (...args: Parameters<InboxControl['replay']>) => inbox.replay(...args),
    replayAll: (filter: InboxFilter, options: Parameters<typeof replaySelection>[2]) => {
      return replaySelection(inbox, allowed(filter), options);
    },
    discardDeadLetters: (filter: InboxFilter, options: BulkOptions) => inbox.discard(allowed(filter), options),
  };
}

export type ShownPreview = Awaited<ReturnType<ShownMessages['preview']>>;

/** @throws InvalidOptionError for a condition on hidden text, whose matches would confirm a guess of it */
function checkedFor<F extends Pick<InboxFilter, 'keys' | 'group'>>({ mayReadMessages }: Reader, filter: F): F {
  if (!mayReadMessages && filter.keys !== undefined) {
    const message = 'Filtering by key requires the permission mayReadMessages.';
    throw new InvalidOptionError('keys', 'be omitted', undefined, { message });
  }
  if (!mayReadMessages && filter.group !== undefined && !isGroupByKind(filter.group)) {
    const message = 'This group is selected by the text of its errors, which requires the permission mayReadMessages.';
    throw new InvalidOptionError('group', 'be omitted', undefined, { message });
  }

  return filter;
}
