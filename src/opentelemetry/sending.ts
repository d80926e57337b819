import type { Attributes, Context, Link, SpanKind } from '@opentelemetry/api';
import { attributes, system } from './conventions.ts';
import { beginSpan, endSpan, errorClassOf, errorSummary, withSpan, type SpanError } from './spans.ts';
import { instruments } from './instruments.ts';
import { guardSdkCall } from './guard-sdk-call.ts';

interface Sending {
  readonly name: 'stage' | 'submit' | 'send';
  readonly kind: SpanKind;
  /** One entry per job or message: the job's name, or the message's destination (its name if it has none). */
  readonly destinations: readonly string[];
  /** Span attributes that are set only if there is exactly one job or message. */
  readonly singleMessageAttributes: Attributes;
  readonly links?: Link[];
  readonly parent: Context;
  /** The context in which `measureSending()` runs the operation (`next`), with the new span added. */
  readonly activeContext: Context;
  /** Extracts each message's rejection from the result of `next`; null if it was sent. @default all were sent */
  readonly rejectionsIn?: (result: unknown) => ReadonlyArray<SpanError | null>;
}

/** Records one span and the send metrics for `next`, which enqueues jobs or publishes a batch of outbox messages. */
export async function measureSending<T>(sending: Sending, next: () => Promise<T>): Promise<T> {
  const { name, kind, destinations, singleMessageAttributes, links = [], parent, activeContext } = sending;
  const extraAttributes =
    destinations.length === 1 ? singleMessageAttributes : { [attributes.messageCount]: destinations.length };
  const destination = new Set(destinations).size === 1 ? destinations[0] : undefined;
  const span = beginSpan({ name, type: 'send', kind, destination, links, attributes: extraAttributes }, parent);
  const startedAt = performance.now();
  let problems: ReadonlyArray<SpanError | null> = [];

  try {
    const result = await withSpan(span, activeContext, next);
    problems = sending.rejectionsIn?.(result) ?? [];
    return result;
  } catch (error) {
    problems = Array<SpanError>(destinations.length).fill(toSpanError(error));
    throw error;
  } finally {
    const first = problems.find(problem => problem !== null) ?? null;
    endSpan(span, first);
    guardSdkCall(() => {
      instruments().operationDuration.record((performance.now() - startedAt) / 1000, attributesOf(name, first?.type));
      count(name, destinations, problems);
    });
  }
}

/**
 * Reads the result of a transport's `publish()`: an array with one entry per message, which is an error if that message
 * was rejected.
 */
export function rejectionsIn(results: unknown): ReadonlyArray<SpanError | null> {
  return (Array.isArray(results) ? (results as unknown[]) : []).map(value => {
    return value === undefined || typeof value === 'string' ? null : toSpanError(value);
  });
}

function toSpanError(error: unknown): SpanError {
  return { type: errorClassOf(error), summary: errorSummary(error) };
}

function count(name: string, destinations: readonly string[], problems: ReadonlyArray<SpanError | null>): void {
  const byError = new Map<string | undefined, Map<string, number>>();
  destinations.forEach((destination, index) => {
    const type = problems[index]?.type;
    const counts = byError.get(type) ?? new Map<string, number>();
    byError.set(type, counts.set(destination, (counts.get(destination) ?? 0) + 1));
  });

  for (const [type, counts] of byError) {
    for (const [destination, sent] of counts) {
      instruments().sentMessages.add(sent, { ...attributesOf(name, type), [attributes.destination]: destination });
    }
  }
}

function attributesOf(name: string, errorType: string | undefined): Attributes {
  return {
    [attributes.system]: system,
    [attributes.operationName]: name,
    ...(errorType !== undefined && { [attributes.errorType]: errorType }),
  };
}
