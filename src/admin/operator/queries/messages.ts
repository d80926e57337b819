import { errorSummary, firstLine } from '../../../core/input/error-summary.ts';
import {
  type ContentHead,
  type MessageMatches,
  type MessageQuery,
  type MessageSelection,
  type ReceiptSnapshot,
} from '../../../core/internal-api/message-search.ts';
import {
  InvalidOptionError,
  QueryTooSlowError,
  type DeadLetteredMessage,
  type JobFilter,
  type JobSnapshot,
  type OutboxMessageSnapshot,
} from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { RedactOptions } from '../redaction/options.ts';
import { redactedBase64, redactedContent, redactedHead } from '../redaction/message-content.ts';
import { withoutPossibleTokens, withoutPossibleValues } from '../redaction/possible-values.ts';
import { createRedactor, withoutSecrets, type Redacted } from '../redaction/secrets.ts';

export type FoundMessages = MessageMatches<OutboxMessageSnapshot>;

export interface Masking extends RedactOptions {
  /** Whether a list shows more of an error than its first line. @default false */
  readonly showsCauses?: boolean;
}

export const defaultDepth = 10_000;

/** Finds messages, masked for a list. */
export async function findMessages(
  jobs: DashboardJobs,
  selection: MessageSelection,
  options: Masking,
): Promise<FoundMessages> {
  const found = await search(jobs, selection, options);

  return {
    ...found,
    outgoing: maskedForList(found.outgoing, options),
    receipts: maskedForList(found.receipts, options),
  };
}

export const keySearchNote =
  'A received message is found by its key only while it is stored or in the outbox of this database, and otherwise by its ID.';

/** Whether the inbox is in use: a scan of depth 1 stops at its second receipt. False if the role can't read it. */
export async function hasReceivedMessages(jobs: DashboardJobs): Promise<boolean> {
  const found = await search(jobs, { by: 'failure', depth: 1, limit: 1 }, { redact: 'none' }).catch(() => null);
  return found !== null && (found.receipts.length > 0 || found.stoppedBy === 'depth');
}

/** Whether a replay has reset the receipt of an unstored message, which now runs only if it is delivered again. */
export function waitsForDelivery({ state, failureCount, lastError, stored }: ReceiptSnapshot): boolean {
  return state === 'failed' && failureCount === 0 && lastError !== null && stored === undefined;
}

export type DeadLetter = DeadLetteredMessage & Pick<ReceiptSnapshot, 'key'>;

/** Adds the keys of dead letters, and masks the secrets of their content in their errors. */
export async function withKeys(
  jobs: DashboardJobs,
  messages: readonly DeadLetteredMessage[],
  options: Masking,
): Promise<DeadLetter[]> {
  const found = await search(jobs, { by: 'id', ids: messages.map(({ id }) => id) }, options);

  return messages.map(message => {
    const receipt = found.receipts.find(({ id, consumer }) => id === message.id && consumer === message.consumer);
    return {
      ...message,
      key: receipt?.key ?? message.stored?.key ?? null,
      lastError: receipt?.lastError ?? message.lastError,
    };
  });
}

/** The characters of each document that a list reads to mask its error and key. Masking blocks the event loop. */
const listedLength = 16_000;
/** Those that a message's page reads. It is more than the page shows, because a document escapes its content. */
const shownLength = 250_000;

function maskingLength({ redact }: Masking): number {
  return redact === 'none' ? 0 : listedLength;
}

function search(jobs: DashboardJobs, selection: MessageSelection, options: Masking): Promise<FoundMessages> {
  // A stored message's key and error are masked in turn, and finding the secrets of a content is slow.
  let last: { readonly head: ContentHead; readonly hidden: Redacted['hidden'] } | undefined;
  const mask: MessageQuery['mask'] = (text, head, kind) => {
    if (head === undefined || !(head.content || head.isCut)) return withoutSecrets(text, options);
    if (last?.head !== head) last = { head, hidden: redactedOf(head, options).hidden };

    const maskKnown = createRedactor(options, last.hidden.values());
    if (!head.isCut) return maskKnown(text);
    return kind === 'key'
      ? withoutPossibleTokens(maskKnown(text), options)
      : withoutPossibleValues(text, options, maskKnown);
  };

  return runSearch(jobs, { ...selection, mask, headLength: maskingLength(options) });
}

/** @throws QueryTooSlowError for a lookup by id, which has no partial result */
async function runSearch(jobs: DashboardJobs, query: MessageQuery): Promise<FoundMessages> {
  const found = await jobs.inbox.search(query);
  if (query.by === 'id' && found.stoppedBy === 'timeout') {
    throw new QueryTooSlowError('outbox.get()');
  }

  return found;
}

function redactedOf({ content, isCut }: ContentHead, { redact }: Masking): Redacted {
  return (isCut ? redactedHead : redactedContent)(content, redact);
}

/** A masked content. */
export interface ShownContent {
  readonly content: string;
  readonly isCut?: true;
}

export interface MessageReport {
  /** Null if this database's outbox doesn't have it. */
  readonly message: (OutboxMessageSnapshot & ShownContent) | null;
  readonly receipts: readonly ReceiptSnapshot[];
  readonly subscribers: readonly JobSnapshot[];
  /** What consumers have stored. */
  readonly kept: ReadonlyArray<ShownContent & { readonly consumer: string; readonly source?: string }>;
}

/**
 * Reads all that the database has of one message, with the secrets of its content masked. Null if that is nothing.
 *
 * @param extent how much of each content to return. With `'none'`, it is empty
 */
export async function messageReport(
  jobs: DashboardJobs,
  id: string,
  options: Masking,
  extent: 'whole' | 'head' | 'none' = 'whole',
): Promise<MessageReport | null> {
  const headLength = { whole: Infinity, head: shownLength, none: maskingLength(options) && shownLength }[extent];
  const found = await runSearch(jobs, { by: 'id', ids: [id], withContents: true, headLength, mask: text => text });
  const contents = (found.contents ?? []).map(each => ({ ...each, redacted: redactedOf(each, options) }));
  const mask = maskerFor(contents, options);
  const shown = (content: ContentHead, redacted: Redacted): ShownContent => {
    return extent === 'none' ? { content: '' } : { content: redacted.text, ...(content.isCut && { isCut: true }) };
  };

  const [outgoing] = found.outgoing;
  const sent = contents.find(({ consumer }) => consumer === null);
  const message = outgoing && sent ? { ...mask(outgoing), ...shown(sent, sent.redacted) } : null;
  const receipts = found.receipts.map(({ stored, ...receipt }) => ({ ...mask(receipt), ...(stored && { stored: mask(stored) }) })); // prettier-ignore
  const kept = receipts.flatMap(({ consumer, stored, ...receipt }) => {
    const letter = stored && contents.find(each => each.consumer === consumer);
    if (letter === undefined) return [];
    const redacted = isBase64(receipt) ? redactedBase64(letter.content, options.redact) : letter.redacted;
    return { consumer, ...shown(letter, redacted), ...(letter.source && { source: letter.source }) };
  });
  const subscribers = await subscribersOf(jobs, id, outgoing?.createdAt);
  const isUnknown = message === null && receipts.length + subscribers.length === 0;

  return isUnknown ? null : { message, receipts, subscribers, kept };
}

/** Masks the fields of a message or a receipt with the secrets of all its contents. */
function maskerFor(contents: ReadonlyArray<ContentHead & { readonly redacted: Redacted }>, options: Masking) {
  const secrets = contents.flatMap(({ redacted }) => [...redacted.hidden.values()]);
  const mask = createRedactor(options, contents.length > 0 ? secrets : undefined);
  const isCut = contents.some(content => content.isCut);

  return <M extends Maskable>(message: M): M => {
    const lastError = isCut && message.lastError && withoutPossibleValues(message.lastError, options, mask);
    const key = isCut && message.key && withoutPossibleTokens(mask(message.key), options);
    return { ...masked(message, mask), ...(lastError && { lastError }), ...(key && { key }) };
  };
}

/** `isReplayable` doesn't tell, because an unreadable delivery can be replayed. */
export function isUnreadable({ id, name }: Pick<DeadLetteredMessage, 'id' | 'name'>): boolean {
  return name === 'unreadable' && id.startsWith('unreadable:');
}

/** The version of an unreadable delivery is the encoding of its content. */
export function isBase64(message: Pick<DeadLetteredMessage, 'id' | 'name' | 'version'>): boolean {
  return isUnreadable(message) && message.version === 'base64';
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

const maskedFields = ['key', 'correlationId', 'receipt', 'lastError'] as const;
type Maskable = Partial<Pick<OutboxMessageSnapshot, (typeof maskedFields)[number]>> & { readonly stored?: object };

/** @param messages whose errors are already masked with the secrets of their content, if that is stored */
export function maskedForList<M extends Maskable>(messages: readonly M[], options: Masking): M[] {
  const mask = createRedactor(options);

  return messages.map(message => {
    const { lastError = null } = message;
    const shown = options.showsCauses ? lastError : lastError && firstLine(lastError);

    return {
      ...masked({ ...message, lastError: null }, mask),
      lastError: shown && errorSummary(shown, errorLineMask(message, options)),
    };
  });
}

/**
 * Masks the lines of an error's summary. Only a stored dead letter's error was masked with its content, so for any other
 * message this hides whatever could be a value beyond the first line.
 */
export function errorLineMask(message: Maskable, options: Masking): (line: string) => string {
  const mask = createRedactor(options);
  const first = firstLine(message.lastError ?? '');

  return line =>
    message.stored !== undefined || line === first ? mask(line) : withoutPossibleValues(line, options, mask);
}

function masked<M extends Maskable>(message: M, mask: (text: string) => string): M {
  return maskedFields.reduce((all, field) => (all[field] ? { ...all, [field]: mask(all[field]) } : all), message);
}

export function withFirstLine<M extends Maskable>(message: M): M {
  return { ...message, lastError: message.lastError?.split('\n')[0] ?? null };
}

/** Says why a search may have missed messages; null if it hasn't. */
export function reachText({ stoppedBy }: FoundMessages, by: 'text' | 'failure', depth: number): string | null {
  const count = depth.toLocaleString('en');
  const texts = {
    limit: 'More messages match.',
    timeout: 'The search timed out, so more messages may match.',
    depth:
      by === 'text'
        ? `Searched recent failures and up to ${count} messages in each state.`
        : `Checked the recent part of the inbox and up to ${count} other receipts for failures.`,
  };

  return stoppedBy && texts[stoppedBy];
}
