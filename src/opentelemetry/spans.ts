import { DriverException, ValidationError } from '@mikro-orm/core';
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
interface Operation extends Pick<SpanOptions, 'kind' | 'links' | 'startTime'> {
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

/** Like `withSpan`, and then ends the span, with the error of `work` if it rejects. */
export async function endSpanAfter<T>(span: Span, activeContext: Context, work: () => Promise<T>): Promise<T> {
  try {
    const result = await withSpan(span, activeContext, work);
    endSpan(span, null);
    return result;
  } catch (error) {
    endSpan(span, { type: errorClassOf(error), summary: errorSummary(error) });
    throw error;
  }
}

const maxLength = 200;

/** The error's class name, as a low-cardinality attribute. */
export function errorClassOf(error: unknown): string {
  try {
    const { name } = error as Error;
    return typeof name === 'string' && name !== '' ? name.slice(0, maxLength) : typeof error;
  } catch {
    // The error is null or undefined, or has a getter that throws.
    return 'Error';
  }
}

/**
 * Summarizes an error as its class and the first line of its message. MikroORM and database errors get their class and
 * code instead, because their messages contain row values. That also applies where another error quotes them.
 */
export function errorSummary(error: unknown): string {
  const name = errorClassOf(error);
  try {
    const { message, code } = error as { readonly message?: unknown; readonly code?: unknown };
    if (isDatabaseError(error, code)) {
      return classAndCode(error);
    }

    const [line = ''] = withoutQuotedCauses(error, String(message)).split('\n', 1);
    return message === undefined || line === '' ? name : `${name}: ${line}`.slice(0, maxLength).toWellFormed();
  } catch {
    return name;
  }
}

function classAndCode(error: unknown): string {
  const { code } = error as { readonly code?: unknown };
  return typeof code === 'string' ? `${errorClassOf(error)} ${code}` : errorClassOf(error);
}

/** An error may shorten the message that it quotes, so only this much of it is searched for. */
const quotedLength = 40;

/**
 * Ends the message where it begins to quote a database error, with that error's class and code. The cause of a
 * `StepFailedError` always counts as one, because it is a stored copy that has lost its class.
 */
function withoutQuotedCauses(error: unknown, message: string): string {
  return causeChain(error).reduce<string>((text, each) => {
    const { code, cause } = each as { readonly code?: unknown; readonly cause?: unknown };
    const hidden = code === 'STEP_FAILED' ? cause : isDatabaseError(each, code) ? each : undefined;
    const quote = (hidden as Error | undefined)?.message;
    if (!quote) return text;

    const [start = ''] = quote.slice(0, quotedLength).split('\n', 1);
    const index = text.endsWith(quote) ? text.length - quote.length : start === '' ? -1 : text.indexOf(start);
    return index === -1 ? text : text.slice(0, index) + classAndCode(hidden);
  }, message);
}

const maxCauses = 10;

/** The error, followed by its causes. The limit ends a cycle. */
function causeChain(error: unknown): unknown[] {
  const chain = [];
  for (let each = error; each != null && chain.length <= maxCauses; each = (each as Error).cause) {
    chain.push(each);
  }

  return chain;
}

/** Extracts the class name from an error that is only available as a string. */
export function errorClassIn(errorText: string | null): string | undefined {
  return /^[\w$.]{1,200}(?=:)/.exec(errorText ?? '')?.[0];
}

/** Native driver errors have a SQLSTATE or a SQLite result code. */
function isDatabaseError(error: unknown, code: unknown): boolean {
  return (
    error instanceof DriverException ||
    error instanceof ValidationError ||
    (typeof code === 'string' && (/^(SQLITE_\w+|ERR_SQLITE_ERROR)$/.test(code) || isSqlState(error, code)))
  );
}

/**
 * Node's codes such as `EPIPE` look like a SQLSTATE. A SQLSTATE starts with E only if it is user-defined, and then the
 * error has PostgreSQL's `severity` field, which Node's errors lack.
 */
function isSqlState(error: unknown, code: string): boolean {
  return /^[0-9A-Z]{5}$/.test(code) && (!code.startsWith('E') || 'severity' in (error as object));
}
