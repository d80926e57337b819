import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { dateOf } from '../core/basics/clock.ts';
import { auditActions, type AuditEntry, type AuditFilter } from '../core/contracts/audit-queries.ts';
import { asOption, checkedInstant, checkedInteger, checkedScope } from '../core/job/option-checks.ts';
import { checkedList, type MessagePageOptions } from './messages/message-pages.ts';
import type { Store } from '../core/contracts/store.ts';

/** One page of the audit trail. */
export interface AuditPage {
  /** Newest first. */
  readonly entries: readonly AuditEntry[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
  /**
   * The time of the last entry scanned, if the scan stopped after thousands of entries without filling the page;
   * otherwise null. Continue with `next`.
   */
  readonly searchedTo: Date | null;
}

const defaultLimit = 50;
const maxLimit = 200;
const knownFields: ReadonlyArray<keyof AuditFilter> = [
  'actors', 'actions', 'scope', 'targets', 'callId', 'from', 'before',
]; // prettier-ignore

/** Reads one page of the audit trail, with the cursor of the next. */
export async function auditPage(store: Store, filter: AuditFilter, options: MessagePageOptions): Promise<AuditPage> {
  const { cursor, limit = defaultLimit } = checkKnown(options, ['cursor', 'limit']);
  checkedInteger('limit', limit, 1, maxLimit);
  const after = cursor === undefined ? null : checkedEntryId('cursor', cursor);
  const { entries, next, searchedTo } = await store.audit(checkedAuditFilter(filter), { after, limit });

  return Object.freeze({
    entries: Object.freeze([...entries]),
    next,
    searchedTo: searchedTo === null ? null : dateOf(searchedTo),
  });
}

function checkedAuditFilter(filter: AuditFilter): AuditFilter {
  const { actors, actions, scope, targets, callId, from, before } = checkKnown(filter, knownFields);
  checkedList('actors', actors);
  checkedList('actions', actions, auditActions);
  checkedList('targets', targets);
  if (scope !== undefined) {
    asOption('scope', scope, checkedScope);
  }
  if (callId !== undefined) {
    checkedEntryId('callId', callId);
  }
  Object.entries({ from, before }).forEach(([field, at]) => at !== undefined && checkedInstant(field, at));

  return filter;
}

/** @throws InvalidOptionError */
function checkedEntryId(option: string, id: string): string {
  if (typeof id !== 'string' || !/^[0-9a-f-]{36}$/.test(id)) {
    throw new InvalidOptionError(option, 'be the id of an audit entry, or the `next` of a previous page', id);
  }

  return id;
}
