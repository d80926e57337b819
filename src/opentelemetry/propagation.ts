import {
  baggageEntryMetadataFromString,
  context,
  createContextKey,
  createTraceState,
  isSpanContextValid,
  propagation,
  ROOT_CONTEXT,
  trace,
  type Context,
  type Link,
  type SpanContext,
} from '@opentelemetry/api';
import type { TraceContext } from '../index.ts';
import { guardSdkCall } from './guard-sdk-call.ts';

/** The context key that tells SDKs and instrumentations to suppress tracing. */
const suppressed = createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING');

/** A context in which nothing is traced, including a driver's queries. */
export const untraced = ROOT_CONTEXT.setValue(suppressed, true);

const publishing = createContextKey('mikro-orm-jobs publishing');

/** The untraced context of a relay's transport call. */
export const inTransport = untraced.setValue(publishing, true);

/** The context in which to handle a message. A transport may call `consume()` itself, which must still be traced. */
export function receivingContext(): Context {
  return context.active().getValue(publishing) ? ROOT_CONTEXT : context.active();
}

/** The active span's trace context in the W3C format that jobs and messages store, or undefined if there is none. */
export function currentTrace(): TraceContext | undefined {
  const current = trace.getSpanContext(context.active());
  if (current === undefined || !isSpanContextValid(current)) {
    return undefined;
  }

  const { traceId, spanId, traceFlags, traceState } = current;
  const traceParent = `00-${traceId}-${spanId}-${(traceFlags & 0xff).toString(16).padStart(2, '0')}`;
  return traceState === undefined ? { traceParent } : { traceParent, traceState: traceState.serialize() };
}

/** Parses a stored trace context. Returns null if it is missing or invalid. */
export function spanContextOf({ traceParent, traceState }: StoredTrace): SpanContext | null {
  const [, traceId = '', spanId = '', flags = ''] = traceParent?.split('-') ?? [];
  const found: SpanContext = {
    traceId,
    spanId,
    traceFlags: Number.parseInt(flags, 16) || 0,
    isRemote: true,
    ...(traceState != null && { traceState: createTraceState(traceState) }),
  };

  return isSpanContextValid(found) ? found : null;
}

/** Creates a span link for each stored context, deduplicated by span. */
export function linksTo(stored: ReadonlyArray<StoredTrace | null>): Link[] {
  const distinct = new Map(stored.map(entry => [entry?.traceParent, entry]));

  return [...distinct.values()]
    .map(entry => (entry === null ? null : spanContextOf(entry)))
    .filter(found => found !== null)
    .map(found => ({ context: found }));
}

interface StoredTrace {
  readonly traceParent: string | null;
  readonly traceState?: string | null;
}

/** The active baggage as a W3C header; undefined if there is none. */
export function currentBaggage(): string | undefined {
  const members = propagation
    .getBaggage(context.active())
    ?.getAllEntries()
    .map(([key, { value, metadata }]) => {
      return `${encoded(key)}=${encoded(value)}${metadata === undefined ? '' : `;${metadata.toString()}`}`;
    });

  return members?.join(',') || undefined;
}

/** Adds the entries of a W3C `baggage` header to a context's baggage. Entries that can't be decoded are skipped. */
export function withBaggage(parent: Context, header: string | null | undefined): Context {
  if (!header) {
    return parent;
  }

  let baggage = propagation.getBaggage(parent) ?? propagation.createBaggage();
  for (const member of header.split(',')) {
    const [, key = '', value = '', properties] = /^([^=]*)=([^;]*)(?:;(.*))?$/.exec(member) ?? [];
    const metadata = properties ? { metadata: baggageEntryMetadataFromString(properties) } : {};
    baggage = guardSdkCall(() => baggage.setEntry(decoded(key), { value: decoded(value), ...metadata })) ?? baggage;
  }

  return propagation.setBaggage(parent, baggage);
}

/** A baggage key can't contain parentheses, which `encodeURIComponent` doesn't escape. */
function encoded(text: string): string {
  return encodeURIComponent(String(text).toWellFormed()).replaceAll('(', '%28').replaceAll(')', '%29');
}

function decoded(text: string): string {
  return decodeURIComponent(text.trim());
}
