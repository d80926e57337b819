import {
  context,
  INVALID_SPAN_CONTEXT,
  SpanStatusCode,
  trace,
  type Attributes,
  type Context,
  type Span,
  type SpanOptions,
} from '@opentelemetry/api';
import { attributes, system } from './conventions.ts';
import { guardSdkCall } from './guard-sdk-call.ts';

/** The name and initial attributes of a span, which samplers can inspect. */
export interface Operation extends Pick<SpanOptions, 'kind' | 'links' | 'startTime'> {
  readonly name: string;
  readonly type: 'send' | 'process';
  /** The job name, message destination or consumer name. Undefined for a batch with several different ones. */
  readonly destination: string | undefined;
  readonly attributes: Attributes;
}

/** A span's failure: a low-cardinality `error.type` attribute, and a one-line summary for the status message. */
export interface SpanError {
  readonly type: string;
  readonly summary: string | undefined;
}

/** Starts the span of a messaging operation. */
export function beginSpan(
  { name, type, destination, attributes: extraAttributes, ...options }: Operation,
  parent: Context,
): Span {
  const all = {
    [attributes.system]: system,
    [attributes.operationName]: name,
    [attributes.operationType]: type,
    [attributes.destination]: destination,
    ...extraAttributes,
  };
  const title = destination === undefined ? name : `${name} ${destination}`;

  return startSpan(title, { ...options, attributes: all }, parent);
}

/** If the SDK throws, returns a non-recording span. */
export function startSpan(title: string, options: SpanOptions, parent: Context): Span {
  return (
    guardSdkCall(() => trace.getTracer('mikro-orm-jobs').startSpan(title, options, parent)) ??
    trace.wrapSpanContext(INVALID_SPAN_CONTEXT)
  );
}

/** @param extraAttributes attributes that weren't known when the span started */
export function endSpan(span: Span, problem: SpanError | null, extraAttributes: Attributes = {}): void {
  guardSdkCall(() => {
    span.setAttributes(extraAttributes);
    if (problem !== null) {
      span.setAttribute(attributes.errorType, problem.type);
      span.setStatus({ code: SpanStatusCode.ERROR, message: problem.summary ?? problem.type });
    }
    span.end();
  });
}

/** Runs `work` with `span` as the active span. */
export function withSpan<T>(span: Span, activeContext: Context, work: () => T): T {
  return context.with(trace.setSpan(activeContext, span), work);
}
