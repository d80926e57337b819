import type { Attributes, Context, Link, SpanKind } from '@opentelemetry/api';
import { attributes, system } from './conventions.ts';
import { classOf, summaryOf } from './error-summary.ts';
import { instruments } from './instruments.ts';
import { quietly } from './quietly.ts';
import { beginSpan, endSpan, within, type Problem } from './spans.ts';

export interface Sending {
  readonly name: 'stage' | 'submit' | 'send';
  readonly kind: SpanKind;
  /** The destination of each job or message. */
  readonly destinations: readonly string[];
  /** Span attributes that are set only if there is exactly one job or message. */
  readonly ofOne: Attributes;
  readonly links?: Link[];
  readonly parent: Context;
  /** The context in which `next` runs, with the new span added. */
  readonly surroundings: Context;
  /** Extracts each message's rejection from the result of `next`; null if it was sent. @default all were sent */
  readonly refusalsIn?: (result: unknown) => ReadonlyArray<Problem | null>;
}

/** Records one span and the send metrics for a whole batch. */
export async function measureSending<T>(sending: Sending, next: () => Promise<T>): Promise<T> {
  const { name, kind, destinations, ofOne, links = [], parent, surroundings } = sending;
  const more = destinations.length === 1 ? ofOne : { [attributes.messageCount]: destinations.length };
  const destination = new Set(destinations).size === 1 ? destinations[0] : undefined;
  const span = beginSpan({ name, type: 'send', kind, destination, links, attributes: more }, parent);
  const startedAt = performance.now();
  let problems: ReadonlyArray<Problem | null> = [];

  try {
    const result = await within(span, surroundings, next);
    problems = sending.refusalsIn?.(result) ?? [];
    return result;
  } catch (error) {
    problems = Array<Problem>(destinations.length).fill(problemOf(error));
    throw error;
  } finally {
    const first = problems.find(problem => problem !== null) ?? null;
    endSpan(span, first);
    quietly(() => {
      instruments().operationDuration.record((performance.now() - startedAt) / 1000, attributesOf(name, first?.type));
      count(name, destinations, problems);
    });
  }
}

/** A transport rejects a single message by returning an error in its position, not by throwing. */
export function refusalsIn(answers: unknown): ReadonlyArray<Problem | null> {
  return (Array.isArray(answers) ? (answers as unknown[]) : []).map(answer => {
    return answer === undefined || typeof answer === 'string' ? null : problemOf(answer);
  });
}

function problemOf(error: unknown): Problem {
  return { type: classOf(error), summary: summaryOf(error) };
}

function count(name: string, destinations: readonly string[], problems: ReadonlyArray<Problem | null>): void {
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
