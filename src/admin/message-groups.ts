import { epochMsOf } from '../core/input/instant.ts';
import { dateOf } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { isStorable } from '../core/basics/text.ts';
import type {
  BriefDeadLetter,
  InboxFilter,
  InboxQueries,
  InboxScope,
  MessagePosition,
} from '../core/contracts/messages.ts';
import { groupPattern } from '../core/input/error-pattern.ts';
import { decodeGroupId, encodeGroupId } from '../core/input/group-id.ts';
import { errorKindText, isGroupByKind, kindPrefix } from '../core/input/message-error-kind.ts';
import { maxGrouped } from '../core/internal-api/inbox-summary.ts';
import { hashOf, memoized } from './dead-letter-groups.ts';

/** Dead-lettered messages with the same consumer and name, whose errors differ only in numbers and ids. */
export interface InboxGroup {
  /**
   * Selects the group in other calls: `inbox.replayAll({ group: group.id }, { limit: 'all' })`. They run a new query, and
   * exclude messages that were dead-lettered after `last`. It holds only a hash of `pattern`.
   */
  readonly id: string;
  readonly consumer: string;
  readonly name: string;
  /**
   * The first line of the error and of its innermost cause, or a schema's first issue, with `…` in place of ids and
   * numbers other than statuses and error codes. Not masked.
   */
  readonly pattern: string | null;
  /** How many of the examined dead letters belong to the group. */
  readonly count: number;
  /** How many of those are queued for a replay. They leave the group when it starts. */
  readonly replaying: number;
  /** How many of those are stored, and were dead-lettered again by their last replay. */
  readonly failedAgain: number;
  /** When its most recent message was dead-lettered. */
  readonly last: Date;
  /** The ids of its most recent messages, up to five. */
  readonly examples: readonly string[];
}

/** The return value of `inbox.groups()`. */
export interface InboxGroups {
  /** Largest first. */
  readonly groups: readonly InboxGroup[];
  /** If set, messages that were dead-lettered before this time exist and weren't examined. */
  readonly searchedTo: Date | null;
}

/**
 * The content of a group's id. It appears in links, so it has a hash instead of the pattern, which may quote a secret.
 * The CLI's short name for a group omits the last field.
 */
type IdFields = readonly [consumer: string, name: string, patternHash: string | null, lastMs: number];

const maxExamples = 5;

/** Groups the `newest` most recent dead letters that match the filter. */
export async function inboxGroupsOf(
  inbox: InboxQueries,
  filter: InboxFilter,
  newest: number,
  isByKind: boolean,
): Promise<InboxGroups> {
  const letters = await inbox.listBriefly(filter, null, newest + 1);
  const patternOf = memoized(isByKind ? errorKindText : groupPattern);
  const byTraits = new Map<string, BriefDeadLetter[]>();
  for (const letter of letters.slice(0, newest)) {
    const traits = `${letter.consumer}\0${letter.name}\0${letter.error && patternOf(letter.error)}`;
    if (byTraits.get(traits)?.push(letter) === undefined) byTraits.set(traits, [letter]);
  }

  const groups = [...byTraits.values()].sort((a, b) => b.length - a.length).map(members => groupOf(members, isByKind));
  const searchedTo = letters.length > newest ? dateOf(letters[newest - 1]!.at) : null;
  return Object.freeze({ groups: Object.freeze(groups), searchedTo });
}

/** @param members the most recent first */
function groupOf(members: readonly BriefDeadLetter[], isByKind: boolean): InboxGroup {
  const { consumer, name, error, at } = members[0]!;
  const pattern = error && (isByKind ? errorKindText : groupPattern)(error);
  const last = dateOf(at);
  const fields: IdFields = [consumer, name, idPartOf(pattern, isByKind), last.getTime()];

  return Object.freeze({
    id: encodeGroupId(fields),
    consumer,
    name,
    pattern,
    count: members.length,
    replaying: members.filter(({ storage }) => storage === 'queued' || storage === 'running').length,
    failedAgain: members.filter(({ storage }) => storage === 'failed_again' || storage === 'released_again').length,
    last,
    examples: Object.freeze(members.slice(0, maxExamples).map(({ id }) => id)),
  });
}

function idPartOf(pattern: string | null, isByKind: boolean): string | null {
  return isByKind && pattern !== null ? `${kindPrefix}${hashOf(pattern)}` : hashOf(pattern);
}

/** Narrows a filter to its `group`. @throws InvalidOptionError if that isn't the id of a group */
export function scopeOfGroup(
  { group, ...filter }: InboxFilter & { readonly group: string },
  withLater: boolean,
): InboxScope {
  const [consumer, name, patternHash, lastMs] = parsed(group);
  const only = (value: string, given: readonly string[] = [value]) => (given.includes(value) ? [value] : []);
  const isByKind = isGroupByKind(group);
  const patternOf = isByKind ? errorKindText : groupPattern;
  const isPattern = memoized(pattern => idPartOf(pattern, isByKind) === patternHash);

  return {
    ...filter,
    consumers: only(consumer, filter.consumers),
    names: only(name, filter.names),
    // The bound is exclusive, and `last` is truncated to milliseconds.
    ...(!withLater && {
      before: new Date(Math.min(lastMs + 1, filter.before ? epochMsOf(filter.before) : Infinity)),
    }),
    isMember: ({ error }) =>
      error === undefined || (error === null ? patternHash === null : isPattern(error && patternOf(error))),
  };
}

const maxInstantMs = Math.floor(Number.MAX_SAFE_INTEGER / 1000) - 1;

function parsed(id: string): IdFields {
  const fields = decodeGroupId(id);
  const [consumer, name, hash, last] = fields as IdFields;
  const isText = (value: unknown) => typeof value === 'string' && isStorable(value);
  const isTime = Number.isInteger(last) && last >= 0 && last < maxInstantMs;
  if (typeof id === 'string' && fields.length === 4 && [consumer, name, hash ?? ''].every(isText) && isTime) {
    return [consumer, name, hash, last];
  }

  throw new InvalidOptionError('group', 'be the `id` of a group that `inbox.groups()` returned', id);
}

/** Reads up to `limit` dead letters that pass `isMember`. If it gives up before that, `searchedTo` says where. */
export async function listMembers(
  inbox: InboxQueries,
  { isMember, ...filter }: InboxScope,
  after: MessagePosition | null,
  limit: number,
) {
  const members: BriefDeadLetter[] = [];
  let position = after;
  for (let examined = 0; members.length < limit && examined < maxGrouped;) {
    const size = Math.min(Math.max(limit, 4 * examined), maxGrouped - examined);
    const letters = await inbox.listBriefly(filter, position, size);
    members.push(...letters.filter(isMember!));
    examined += size;
    position = letters[size - 1] ?? null;
    if (position === null) break;
  }

  const listed = [];
  const page = members.slice(0, limit);
  for (const consumer of new Set(page.map(letter => letter.consumer))) {
    const ids = page.filter(letter => letter.consumer === consumer).map(({ id }) => id);
    listed.push(...(await inbox.list({ ...filter, consumers: [consumer], ids }, after, limit)));
  }

  // A member that a replay has taken meanwhile shortens the page, which must not end the list.
  const indexOf = ({ id, consumer }: MessagePosition) => page.findIndex(m => m.id === id && m.consumer === consumer);
  const searchedTo = page.length === limit ? page.at(-1)! : position;
  return Object.assign(
    listed.sort((a, b) => indexOf(a.position) - indexOf(b.position)),
    { searchedTo },
  );
}
