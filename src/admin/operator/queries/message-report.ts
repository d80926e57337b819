import type { FoundContent } from '../../../core/internal-api/message-search.ts';
import { InvalidOptionError, type JobFilter, type JobSnapshot } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import { shownJobs, type ShownJob } from '../shown/job-values.ts';
import type { Source } from '../shown/reader.ts';
import { isJson } from '../../../core/redaction/json-text.ts';
import { mayShow, messageMask, redactedContent } from '../shown/message-mask.ts';
import { isBase64, search, shownOutgoing, shownReceipt, type ShownOutgoing, type ShownReceipt } from './messages.ts';

export interface ShownContent {
  /** Masked. Null without `mayReadMessages`, or if a content of the message is too large to be masked. */
  readonly content: string | null;
  readonly isCut?: true;
  /** Present if it isn't JSON. */
  readonly isText?: true;
}

export interface MessageReport {
  /** Null if this database's outbox doesn't have it. */
  readonly message: (ShownOutgoing & ShownContent) | null;
  readonly receipts: readonly ShownReceipt[];
  readonly subscribers: readonly ShownJob[];
  /** What consumers have stored. */
  readonly kept: ReadonlyArray<ShownContent & { readonly consumer: string; readonly source?: string }>;
}

/** The characters of each document that a message's page reads. It shows fewer, because a document escapes its content. */
const pageLength = 250_000;

/** Reads all that the database has of one message, masked by all its contents. Null if that is nothing. */
export async function messageReport(
  source: Source,
  id: string,
  extent: 'whole' | 'page',
): Promise<MessageReport | null> {
  const [reader, jobs] = [source.reader, source.allScopes()];
  const headLength = !reader.mayReadMessages ? 0 : extent === 'page' ? pageLength : Infinity;
  const found = await search(jobs, { by: 'id', ids: [id], withContents: true, headLength, mask: text => text });
  const { contents = [] } = found;
  const mask = messageMask(reader, contents);
  const shown = ({ content, isCut }: FoundContent, isBinary = false): ShownContent => {
    if (!mayShow(reader, contents)) return { content: null };

    // No rule can find the secrets in a binary body, which may be compressed JSON.
    const isHidden = isBinary && reader.redact !== 'none';
    const text = isHidden ? '‹hidden binary content›' : redactedContent(content, reader.redact).text;
    return { content: text, ...(isCut && { isCut }), ...(!isJson(text) && { isText: true }) };
  };

  const [outgoing] = found.outgoing;
  const sent = contents.find(({ consumer }) => consumer === null);
  const message = outgoing && sent ? { ...shownOutgoing(outgoing, mask), ...shown(sent) } : null;
  const receipts = found.receipts.map(receipt => shownReceipt(receipt, mask));
  const kept = receipts.flatMap(({ consumer, stored, ...receipt }) => {
    const letter = stored && contents.find(each => each.consumer === consumer);
    if (letter === undefined) return [];
    return { consumer, ...shown(letter, isBase64(receipt)), ...(letter.source && { source: letter.source }) };
  });
  const subscribers = await shownJobs(source, await subscribersOf(jobs, id, outgoing?.createdAt));
  const isUnknown = message === null && receipts.length + subscribers.length === 0;

  return isUnknown ? null : { message, receipts, subscribers, kept };
}

/** The primary key finds the jobs whose id begins with the message's. Those with a hashed id need a bounded scan. */
async function subscribersOf({ admin }: DashboardJobs, messageId: string, createdAt?: Date): Promise<JobSnapshot[]> {
  const at = createdAt?.getTime();
  const around = at === undefined ? {} : { createdFrom: new Date(at - 60_000), createdBefore: new Date(at + 60_000) };
  const found = new Map<string, JobSnapshot>();

  for (const filter of [{ idPrefix: `${messageId}:` }, around] satisfies JobFilter[]) {
    try {
      const { jobs } = await admin.list({ ...filter, metadata: { messageId } });
      jobs.forEach(job => found.set(`${job.id} ${job.scope}`, job));
    } catch (error) {
      // A message's id needn't be valid in a job filter.
      if (!(error instanceof InvalidOptionError)) throw error;
    }
  }

  return [...found.values()].filter(({ metadata }) => metadata.messageName !== undefined);
}
