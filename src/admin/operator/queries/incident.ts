import { groupPattern } from '../../../core/input/error-pattern.ts';
import {
  byErrorKind,
  maxGrouped,
  type InboxSummary,
  type ReplayProgress,
} from '../../../core/internal-api/inbox-summary.ts';
import type { BoundedCount, DeadLetteredMessage, InboxFilter, InboxGroup, InboxGroups } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { Reader, Shown } from '../shown/reader.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { findMessages, maskedDeadLetters, type ShownReceipt } from './messages.ts';
import { nullIfTooSlow } from './too-slow.ts';

/** `summary` is null if the database role can't read the inbox, or counting has timed out. */
export async function countInbox(jobs: DashboardJobs) {
  const found = await nullIfTooSlow(Promise.all([jobs.inbox.summarize()]));

  return { summary: found?.[0] ?? null, hasTimedOut: found === null };
}

/** A warning for the preview of a discard without ids, which can't find the replays of unstored messages. */
export async function unstoredWarning(jobs: DashboardJobs, { ids }: InboxFilter): Promise<string | false> {
  if (ids !== undefined) return false;

  const { summary, hasTimedOut } = await countInbox(jobs);
  const mayHaveSome = hasTimedOut || (summary !== null && (summary.failing.count > 0 || summary.failing.isMore));
  return (
    mayHaveSome &&
    'If you have replayed messages that aren’t stored, this doesn’t discard or count them, and they can still take effect. Look for them among the failing messages.'
  );
}

/** The number of unfinished replays of stored messages. */
export function replayCount({ replays, areReplaysHidden }: InboxSummary): BoundedCount {
  const count = replays.reduce((sum, { queued, running, retrying }) => sum + queued + running + retrying, 0);
  return { count, isMore: areReplaysHidden ?? replays.some(({ isMore }) => isMore) };
}

/** Twice the time within which a running consumer starts a replay. */
const unclaimedAfterMs = 30_000;

/** Whether the replays of a source have waited so long, with none of them claimed, that it may have no consumer. */
export function isUnclaimed({ idleSince }: ReplayProgress, now: Date): boolean {
  return idleSince !== null && now.getTime() - idleSince.getTime() > unclaimedAfterMs;
}

const maxStarted = 50;

/**
 * The masked receipts of the first matching replays that have started.
 *
 * @param latest how many of each consumer's replays to examine, from the one that is due last; null for all
 */
export async function startedReceipts(
  jobs: DashboardJobs,
  filter: InboxFilter,
  reader: Reader,
  latest: number | null = null,
): Promise<ShownReceipt[]> {
  const started = (await jobs.inbox.startedReplays(filter, latest)).slice(0, maxStarted);
  const found = await findMessages(jobs, { by: 'id', ids: started.map(({ id }) => id), only: 'inbox' }, reader);

  return started.flatMap(({ id, consumer }) => {
    return found.receipts.find(each => each.id === id && each.consumer === consumer && !each.finishedAt) ?? [];
  });
}

export type ShownGroup = Shown<InboxGroup>;

export interface ShownGroups extends InboxGroups {
  readonly groups: readonly ShownGroup[];
  /** The totals of all groups, including the smaller ones that `groups` leaves out. */
  readonly total: Pick<InboxGroup, 'count' | 'failedAgain'> & { readonly groups: number };
}

export interface GroupChoice {
  /** How many of the largest groups to return. @default 50 */
  readonly limit?: number;
  /** @default all groups */
  readonly only?: (group: Omit<InboxGroup, 'pattern'>) => boolean;
}

/** The largest groups of dead letters. Without `mayReadMessages`, they are grouped by the class and code of their errors. */
export async function maskedGroups(
  jobs: DashboardJobs,
  filter: Omit<InboxFilter, 'group'>,
  reader: Reader,
  { limit = 50, only = () => true }: GroupChoice = {},
): Promise<ShownGroups> {
  const found = await jobs.inbox.groups({
    ...filter,
    newest: maxGrouped,
    ...(!reader.mayReadMessages && { [byErrorKind]: true }),
  });
  const all = found.groups.filter(only);
  const sumOf = (field: 'count' | 'failedAgain') => all.reduce((sum, group) => sum + group[field], 0);
  const largest = all.slice(0, limit);
  const needsMask = reader.mayReadMessages && reader.redact !== 'none';
  const patterns = needsMask ? await maskedPatterns(jobs, largest, reader) : largest.map(({ pattern }) => pattern);

  return {
    groups: largest.map(({ id, consumer, name, count, replaying, failedAgain, last, examples }, index) => {
      const pattern = patterns[index];
      return { id, consumer, name, pattern, count, replaying, failedAgain, last, examples } as ShownGroup;
    }),
    searchedTo: found.searchedTo,
    total: { groups: all.length, count: sumOf('count'), failedAgain: sumOf('failedAgain') },
  };
}

/** An error can quote a secret of its content, so the pattern is made from the masked error of an example. */
async function maskedPatterns(
  jobs: DashboardJobs,
  groups: readonly InboxGroup[],
  reader: Reader,
): Promise<Array<string | null>> {
  const isExampleOf = (group: InboxGroup, { id, lastError }: DeadLetteredMessage) => {
    return group.examples.includes(id) && groupPattern(lastError ?? '') === group.pattern;
  };

  const examples = [];
  for (const consumer of new Set(groups.map(group => group.consumer))) {
    const own = groups.filter(group => group.consumer === consumer);
    const ids = own.flatMap(group => group.examples.slice(0, 2));
    const { messages } = await jobs.inbox.list({ consumers: [consumer], ids }, { limit: 200 });
    examples.push(...own.flatMap(group => messages.find(letter => isExampleOf(group, letter)) ?? []));
  }
  const masked = await maskedDeadLetters(jobs, examples, reader);

  return groups.map(group => {
    const example = masked.find(({ id, consumer }) => consumer === group.consumer && group.examples.includes(id));
    // If a replay has just taken all examples, nothing can tell what is secret.
    return example?.lastError ? groupPattern(example.lastError) : group.pattern && mask;
  });
}
