import { groupPattern } from '../../../core/input/error-pattern.ts';
import { firstLine } from '../../../core/input/error-summary.ts';
import type { ReceiptSnapshot } from '../../../core/internal-api/message-search.ts';
import { maxGrouped, type InboxSummary, type ReplayProgress } from '../../../core/internal-api/inbox-summary.ts';
import type { BoundedCount, DeadLetteredMessage, InboxFilter, InboxGroup, InboxGroups } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import { mask } from '../redaction/quoted-values.ts';
import { createRedactor } from '../redaction/secrets.ts';
import { errorLineMask, findMessages, withKeys, type Masking } from './messages.ts';
import { nullIfTooSlow } from './too-slow.ts';

/** Null if the database role can't read the inbox, or counting takes too long. */
export async function inboxSummary(jobs: DashboardJobs): Promise<InboxSummary | null> {
  return (await countInbox(jobs)).summary;
}

/** Like `inboxSummary()`, for a report that must not call a timeout healthy. */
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
  options: Masking,
  latest: number | null = null,
): Promise<ReceiptSnapshot[]> {
  const started = (await jobs.inbox.startedReplays(filter, latest)).slice(0, maxStarted);
  const found = await findMessages(jobs, { by: 'id', ids: started.map(({ id }) => id) }, options);

  return started.flatMap(({ id, consumer }) => {
    return found.receipts.find(each => each.id === id && each.consumer === consumer && !each.finishedAt) ?? [];
  });
}

export interface DisplayedGroup extends InboxGroup {
  /** The pattern for a user who may read only the first line of an error. */
  readonly firstLine: string | null;
}

export interface DisplayedGroups extends InboxGroups {
  readonly groups: readonly DisplayedGroup[];
  /** The totals of all groups, including the smaller ones that `groups` leaves out. */
  readonly total: Pick<InboxGroup, 'count' | 'failedAgain'> & { readonly groups: number };
}

interface GroupChoice {
  /** How many of the largest groups to return. @default 50 */
  readonly limit?: number;
  /** @default all groups */
  readonly only?: (group: InboxGroup) => boolean;
}

/** The largest groups of dead letters, with masked patterns. */
export async function displayedGroups(
  jobs: DashboardJobs,
  filter: Omit<InboxFilter, 'group'>,
  options: Masking,
  { limit = 50, only = () => true }: GroupChoice = {},
): Promise<DisplayedGroups> {
  const found = await jobs.inbox.groups({ ...filter, newest: maxGrouped });
  const all = found.groups.filter(only);
  const sumOf = (field: 'count' | 'failedAgain') => all.reduce((sum, group) => sum + group[field], 0);

  return {
    groups: await withMaskedPatterns(jobs, all.slice(0, limit), options),
    searchedTo: found.searchedTo,
    total: { groups: all.length, count: sumOf('count'), failedAgain: sumOf('failedAgain') },
  };
}

/**
 * An error can quote a secret of its content, so the pattern is made from the masked error of an example. If a replay has
 * just taken all examples, nothing can tell what is secret.
 */
async function withMaskedPatterns(
  jobs: DashboardJobs,
  groups: readonly InboxGroup[],
  options: Masking,
): Promise<DisplayedGroup[]> {
  const isExampleOf = (group: InboxGroup, { id, lastError }: DeadLetteredMessage) => {
    const error = lastError ?? '';
    return group.examples.includes(id) && groupPattern(error) === group.pattern;
  };

  const examples = [];
  for (const consumer of new Set(groups.map(group => group.consumer))) {
    const own = groups.filter(group => group.consumer === consumer);
    const ids = own.flatMap(group => group.examples.slice(0, 2));
    const { messages } = await jobs.inbox.list({ consumers: [consumer], ids }, { limit: 200 });
    examples.push(...own.flatMap(group => messages.find(letter => isExampleOf(group, letter)) ?? []));
  }
  const masked = examples.length === 0 ? [] : await withKeys(jobs, examples, options);
  const maskLabels = createRedactor(options);

  return groups.map(group => {
    const example = masked.find(({ id, consumer }) => consumer === group.consumer && group.examples.includes(id));
    const error = example?.lastError;
    if (!error) {
      const hidden = group.pattern && mask;
      return { ...group, pattern: options.redact === 'none' ? group.pattern : hidden, firstLine: hidden };
    }

    return {
      ...group,
      pattern: groupPattern(error, errorLineMask(example, options)),
      firstLine: groupPattern(firstLine(error), maskLabels),
    };
  });
}
