import { groupPattern } from '../../../core/input/error-pattern.ts';
import type { DeadLetterGroup, DeadLetterGroups } from '../../../index.ts';
import { errorOf, failedGroups, groupsByKind, maxPolled, type FailedGroupsOption } from '../../dead-letter-groups.ts';
import { deadLetterFilter, type ListFilter } from '../queries/list-filter.ts';
import { cachedIfLarge } from '../queries/state-counts.ts';
import { allowedFilter } from './job-lists.ts';
import { masksOf } from './job-mask.ts';
import { asShown, type Shown, type Source } from './reader.ts';

export type ShownGroup = Shown<DeadLetterGroup>;

export interface ShownGroups extends DeadLetterGroups {
  readonly groups: readonly ShownGroup[];
}

export interface GroupOptions {
  /** Set by a page, which groups fewer jobs, and takes large counts from the cache that all users share. */
  readonly now?: Date;
  /** The range of groups that will be displayed. The others get only a class and code, which saves reading a payload. */
  readonly displayed?: readonly [start: number, end: number];
}

/** The option with which `admin.overview()` reports the groups that this reader is shown. */
export function withShownGroups(source: Source, options: GroupOptions): FailedGroupsOption {
  return { [failedGroups]: filter => shownGroups(source, null, filter, options) };
}

/**
 * The groups of failed jobs. A restricted reader's are formed by the class and code of the errors.
 *
 * @param scope null: all scopes
 */
export async function shownGroups(
  source: Source,
  scope: string | null,
  given: ListFilter,
  { now, displayed = [0, 100] }: GroupOptions = {},
): Promise<ShownGroups> {
  const { mayReadPayloads } = source.reader;
  const { admin, deadLetters } = source.for(scope);
  const filter = { ...deadLetterFilter(allowedFilter(source.reader, given)), ...(scope !== null && { scope }) };
  const read = async () => {
    const { groups, searchedTo } = await deadLetters.groups({ ...filter, ...(now && { newest: maxPolled }) });
    // A copy has no `members`, which would fill the cache with thousands of errors.
    const copies = (mayReadPayloads ? groups : groupsByKind(groups)).map(group => {
      return { ...group, error: group.members ? errorOf(group.members[0]!) : null };
    });
    return { groups: copies, searchedTo };
  };

  // A period such as the last hour starts at another time in each request.
  const minutes = now && filter.finishedFrom && Math.round((+now - +filter.finishedFrom) / 60_000);
  const key = ['groups', mayReadPayloads, { ...filter, finishedFrom: minutes }];
  const { groups, searchedTo } = await (now === undefined
    ? read()
    : cachedIfLarge(admin, key, now, read, found => found.groups.reduce((sum, { count }) => sum + count, 0)));

  const quoting = groups.slice(...displayed).filter(({ error }) => error !== null);
  const maskFor = await masksOf(source, quoting.flatMap(({ examples }) => examples.slice(0, 1))); // prettier-ignore
  const shown = groups.map(({ id, name, version, state, reason, pattern, count, last, examples, error }) => {
    if (error !== null) {
      // Masking comes first, because a secret without its digits isn't recognized: `hunter2` would become `hunter…`.
      const { isRestricted, text, error: reduced } = maskFor(examples[0]!);
      pattern = isRestricted ? reduced(error) : groupPattern(text(error), text);
    }
    return asShown({ id, name, version, state, reason, pattern, count, last, examples });
  });

  return { groups: shown, searchedTo };
}
