import { outboxStates, type InboxFilter, type InboxPage } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { Reader } from '../shown/reader.ts';
import { withoutSecrets } from '../../../core/redaction/secrets.ts';
import { deadLetterPages } from '../replay-selection.ts';
import { findMessages, type FoundMessages } from './messages.ts';

export type ReceivedFilter = Pick<InboxFilter, 'consumers' | 'names' | 'keys' | 'since' | 'before' | 'group'>;

export interface Bounds {
  readonly limit: number;
  /** How many messages to examine, where no index serves the filter. */
  readonly depth: number;
}

export interface Listed<List> {
  readonly list: List;
  /** Whether `keys` has left out messages whose key is unknown. */
  readonly hasUnknownKeys: boolean;
}

/** Unlike `inbox.list()`, `keys` also selects unstored dead letters that have their key in this database's outbox. */
export async function listDeadLetters(
  jobs: DashboardJobs,
  filter: ReceivedFilter,
  { limit, depth }: Bounds,
): Promise<Listed<InboxPage> & { readonly isTooDeep: boolean }> {
  const { keys, ...others } = filter;
  const listed = await jobs.inbox.list(filter, { limit });
  if (keys === undefined) {
    return { list: listed, hasUnknownKeys: false, isTooDeep: false };
  }

  const ids: string[] = [];
  let [examined, hasUnknownKeys, isTooDeep] = [0, false, false];
  for await (const page of deadLetterPages(jobs.inbox, others)) {
    isTooDeep = examined >= depth;
    if (isTooDeep) break;
    const unstored = await withOutboxKeys(
      jobs,
      page.filter(({ stored }) => stored === undefined),
    );
    ids.push(...unstored.filter(({ key }) => isOneOf(keys, key)).map(({ id }) => id));
    hasUnknownKeys ||= unstored.some(({ key }) => key === undefined);
    examined += page.length;
    if (ids.length > limit) break;
  }
  if (ids.length === 0) {
    return { list: listed, hasUnknownKeys, isTooDeep };
  }

  const both = await jobs.inbox.list({ ...others, ids: [...ids, ...listed.messages.map(({ id }) => id)] }, { limit });
  return { list: both, hasUnknownKeys, isTooDeep };
}

/** Lists the failing receipts. `since` and `before` compare their time of arrival. */
export async function listFailing(
  jobs: DashboardJobs,
  { consumers, names, keys, since, before }: ReceivedFilter,
  { limit, depth }: Bounds,
  reader: Reader,
): Promise<Listed<FoundMessages>> {
  const isFiltered = [consumers, keys, since, before].some(condition => condition !== undefined);
  const query = { by: 'failure', names, depth, limit: isFiltered ? Math.max(limit, depth) : limit } as const;
  const found = await findMessages(jobs, query, reader);
  if (!isFiltered) {
    return { list: found, hasUnknownKeys: false };
  }

  let receipts = found.receipts.filter(
    ({ consumer, receivedAt }) =>
      (consumers?.includes(consumer) ?? true) &&
      (since === undefined || receivedAt >= since) &&
      (before === undefined || receivedAt < before),
  );
  let hasUnknownKeys = false;
  if (keys !== undefined) {
    // The search has masked the keys. The outbox has the originals of its own, and stored ones are compared masked.
    const masked = keys.map(key => withoutSecrets(key, reader));
    const sent = await withOutboxKeys(jobs, receipts);
    hasUnknownKeys = sent.some(({ key, stored }) => key === undefined && stored === undefined);
    receipts = receipts.filter(({ stored }, index) => isOneOf(keys, sent[index]!.key) || isOneOf(masked, stored?.key));
  }

  const stoppedBy = receipts.length > limit ? 'limit' : found.stoppedBy === 'limit' ? 'depth' : found.stoppedBy;
  return { list: { ...found, receipts: receipts.slice(0, limit), stoppedBy }, hasUnknownKeys };
}

function isOneOf(keys: readonly string[], key: string | null | undefined): boolean {
  return typeof key === 'string' && keys.includes(key);
}

const idsPerRead = 200;

/** `key` is undefined for a message that this database's outbox doesn't have. */
async function withOutboxKeys<M extends { readonly id: string; readonly name: string }>(
  { outbox }: DashboardJobs,
  messages: readonly M[],
): Promise<Array<Omit<M, 'key'> & { readonly key: string | null | undefined }>> {
  const all = [];
  for (let start = 0; start < messages.length; start += idsPerRead) {
    const chunk = messages.slice(start, start + idsPerRead);
    const sent = await outbox.list({ ids: chunk.map(({ id }) => id), states: outboxStates }, { limit: idsPerRead });
    for (const message of chunk) {
      // Another application may use the same ids.
      const own = sent.messages.find(({ id, name }) => id === message.id && name === message.name);
      all.push({ ...message, key: own?.key });
    }
  }

  return all;
}
