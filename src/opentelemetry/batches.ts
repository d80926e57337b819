import {
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  trace,
  TraceFlags,
  type Context,
  type Span,
  type SpanContext,
} from '@opentelemetry/api';
import type { ReceivedMessage } from '../index.ts';
import { attributes } from './conventions.ts';
import { linksTo, receivingContext, spanContextOf, withBaggage } from './propagation.ts';
import { beginSpan, endSpanAfter } from './spans.ts';

export type BatchMembers = ReadonlyArray<Pick<ReceivedMessage, 'trace' | 'baggage'>>;

/** Runs a transaction that several messages or jobs share in its own span. Their own spans record the metrics. */
export function inBatchSpan<T>(
  name: string,
  members: BatchMembers,
  hasBaggage: boolean,
  next: () => Promise<T>,
): Promise<T> {
  // The active span and baggage may be those of the first member.
  const neutral = propagation.deleteBaggage(trace.deleteSpan(receivingContext()));
  const root = hasBaggage ? withSharedBaggage(neutral, members) : neutral;

  return endSpanAfter(beginBatch(name, members, root), root, next);
}

function withSharedBaggage(parent: Context, members: BatchMembers): Context {
  const headers = new Set(members.map(({ baggage }) => baggage));
  const [first, ...others] = [...headers].map(header => propagation.getBaggage(withBaggage(ROOT_CONTEXT, header)));
  if (first === undefined) {
    return parent;
  }

  const differing = first.getAllEntries().filter(([key, { value, metadata }]) => {
    const entries = others.map(other => other?.getEntry(key));
    return entries.some(entry => entry?.value !== value || entry.metadata?.toString() !== metadata?.toString());
  });
  return propagation.setBaggage(parent, first.removeEntries(...differing.map(([key]) => key)));
}

/**
 * A batch starts a new trace. Where members continue their senders' traces, as with `continueTrace`, it follows what the
 * senders have in common: one trace, or the decision not to sample.
 */
function beginBatch(destination: string, members: BatchMembers, root: Context): Span {
  const active = trace.getSpanContext(context.active());
  const senders = members.map(member => member.trace && spanContextOf(member.trace));
  const continued = senders.filter(sender => sender !== null && sender.traceId === active?.traceId);
  const parent = continued.length === senders.length ? continued[0] : null;
  if (!parent && continued.length > 0 && [active, ...senders].every(isUnsampled)) {
    return unsampledRoot();
  }

  return beginSpan(
    {
      name: 'process',
      type: 'process',
      kind: SpanKind.CONSUMER,
      destination,
      links: linksTo(members.map(member => member.trace)),
      attributes: { [attributes.messageCount]: members.length },
    },
    parent ? trace.setSpanContext(root, parent) : root,
  );
}

function isUnsampled(span: SpanContext | null | undefined): boolean {
  return span != null && (span.traceFlags & TraceFlags.SAMPLED) === 0;
}

/** It needs valid ids: without them, its children would be sampled anew, and its jobs would store no baggage. */
function unsampledRoot(): Span {
  const randomId = (bytes: number) => Buffer.from(crypto.getRandomValues(new Uint8Array(bytes))).toString('hex');
  return trace.wrapSpanContext({ traceId: randomId(16), spanId: randomId(8), traceFlags: TraceFlags.NONE });
}
