import { deserialize, serialize } from 'node:v8';
import { baggageIn, traceContextOf } from '../core/job/trace-context.ts';
import type { DeadLetterDocument } from '../core/messages/dead-letter-document.ts';
import type { Message } from '../core/messages/message.ts';
import { asReceived } from '../core/messages/publication.ts';
import type { Envelope } from './broker-call.ts';

/** @throws Error if the message is too large, or a replay wouldn't get it back unchanged */
export function documentOf({ message, key, trace }: Envelope, maxBytes: number): string {
  const tooLarge = () => new Error(`It has more than ${maxBytes} bytes as JSON.`);
  const { id: _, name: __, version: ___, content, ...added } = asReceived(message);
  if (content.length > maxBytes) throw tooLarge();

  const baggage = baggageIn(trace);
  const document = JSON.stringify({
    content,
    key,
    trace: { ...traceContextOf(trace), ...(baggage !== null && { baggage }) },
    ...(Object.keys(added).length > 0 && { added: serialized(added) }),
  } satisfies DeadLetterDocument);
  if (Buffer.byteLength(document) > maxBytes) throw tooLarge();

  return document;
}

export function envelopeOf(receipt: Omit<Message, 'content'>, document: string): Envelope {
  const { content, key, trace, added } = JSON.parse(document) as DeadLetterDocument;
  const own = added === undefined ? {} : (deserialize(Buffer.from(added, 'base64')) as object);

  return { message: { ...own, ...receipt, content }, key, trace };
}

function serialized(added: object): string {
  const bytes = serialize(added);
  const lost = lostClass(added, deserialize(bytes), new Set());
  if (lost !== undefined) {
    throw new Error(`\`read\` has added an instance of ${lost}, which a replay would lose. Add only plain data.`);
  }

  return bytes.toString('base64');
}

/** `serialize()` throws for a function, but silently turns an instance of a class into a plain object. */
function lostClass(original: unknown, copy: unknown, seen: Set<unknown>): string | undefined {
  if (typeof original !== 'object' || original === null || seen.has(original)) return undefined;

  seen.add(original);
  if (classOf(original) !== classOf(copy)) return classOf(original);
  if (ArrayBuffer.isView(original)) return undefined;

  const copies = childrenOf(copy as object);
  return childrenOf(original)
    .map((child, index) => lostClass(child, copies[index], seen))
    .find(name => name !== undefined);
}

/** By name, because a test runner may load the application in another realm. */
function classOf(value: unknown): string {
  return (Object.getPrototypeOf(value ?? {}) as object | null)?.constructor?.name ?? 'Object';
}

function childrenOf(value: object): unknown[] {
  return ['Map', 'Set'].includes(classOf(value)) ? [...(value as Iterable<unknown>)] : Object.values(value);
}
