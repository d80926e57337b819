import { SpanKind, type Attributes, type Context, type Span } from '@opentelemetry/api';
import type { TraceContext } from '../index.ts';
import { attributes, system } from './conventions.ts';
import { instruments } from './instruments.ts';
import { guardSdkCall } from './guard-sdk-call.ts';
import { beginSpan, endSpan, type SpanError } from './spans.ts';
import { linksTo } from './trace-context.ts';

export interface Processing {
  readonly destination: string;
  /** The trace context that came with the job or message. */
  readonly trace: TraceContext | null;
  readonly attributes: Attributes;
  /** @default now */
  readonly startTime?: number;
}

/** How a job attempt or the handling of an incoming message ended, for its span and the duration metric. */
export interface ProcessingResult {
  readonly outcome: string;
  /** Null if there was no error. */
  readonly problem: SpanError | null;
  readonly durationMs: number;
  readonly attributes?: Attributes;
}

export function beginProcessing({ trace, ...operation }: Processing, parent: Context): Span {
  return beginSpan(
    { ...operation, name: 'process', type: 'process', kind: SpanKind.CONSUMER, links: linksTo([trace]) },
    parent,
  );
}

/** Ends the span, if there is one, and records the duration metric. */
export function endProcessing(span: Span | null, destination: string, result: ProcessingResult): void {
  const { outcome, problem, durationMs, attributes: extraAttributes } = result;
  if (span !== null) {
    endSpan(span, problem, { [attributes.outcome]: outcome, ...extraAttributes });
  }

  guardSdkCall(() =>
    instruments().processDuration.record(durationMs / 1000, {
      [attributes.system]: system,
      [attributes.operationName]: 'process',
      [attributes.destination]: destination,
      [attributes.outcome]: outcome,
      ...(problem !== null && { [attributes.errorType]: problem.type }),
    }),
  );
}
