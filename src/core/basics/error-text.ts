import { inspect } from 'node:util';
import { cutToBytes, shortened, storable } from './text.ts';

/** The maximum size of the text that `errorText()` returns, in UTF-8 bytes. */
export const maxErrorBytes = 8192;
const maxErrors = 10;
const maxMessageLength = 4096;
/** About twenty frames, so that a long stack trace doesn't crowd out the error's causes. */
const maxTraceLength = 2048;

/**
 * Formats any thrown value as a string that every database can store: the name, message and stack trace of the error
 * and its causes, truncated to 8 KiB. Never throws, even for a throwing getter or circular causes.
 */
export function errorText(error: unknown): string {
  const texts = withCauses(error).slice(0, maxErrors).map(describe);

  return cutToBytes(storable(texts.join('\ncaused by: ')), maxErrorBytes);
}

/** The error itself, or its `errorText` if it would flood a log, for example by quoting a whole payload. */
export function loggableError(error: unknown): unknown {
  const lengthOf = (each: unknown) => (typeof each === 'string' ? each : (read(each, 'message') ?? '')).length;

  return withCauses(error).some(each => lengthOf(each) > maxErrorBytes) ? errorText(error) : error;
}

function describe(error: unknown): string {
  if (typeof error === 'string' && error !== '') {
    return shortened(error, maxMessageLength);
  }

  const message = read(error, 'message');
  const stack = read(error, 'stack');
  if (message === undefined && stack === undefined) {
    return `not an error: ${inspected(error)}`;
  }

  // Rebuild the header: the stack's first line has the name and message from when the error was constructed.
  const head = `${read(error, 'name') || 'Error'}: ${shortened(message || '(no message)', maxMessageLength)}`;
  const trace = traceOf(stack ?? '', message ?? '');

  return trace === '' ? head : `${head}\n${trace}`;
}

/** Returns the frames of a stack trace without its header, whose message may span several lines. */
function traceOf(stack: string, message: string): string {
  const header = `: ${message.slice(0, maxMessageLength)}`;
  const headerStart = stack.indexOf(header);
  const frames = stack.indexOf('\n    at ', headerStart === -1 ? 0 : headerStart + header.length);

  if (frames !== -1) {
    return withoutOurs(stack.slice(frames + 1, frames + 1 + 8 * maxTraceLength)).slice(0, maxTraceLength);
  }
  return headerStart === -1 ? stack.slice(0, maxTraceLength) : '';
}

/**
 * Removes this library's frames, which don't help to debug a handler. An error thrown by the library itself keeps its
 * leading frames.
 */
function withoutOurs(trace: string): string {
  const lines = trace.split('\n');
  const firstForeign = lines.findIndex(line => !isOurs(line));

  return firstForeign === -1 ? trace : lines.filter((line, index) => index < firstForeign || !isOurs(line)).join('\n');
}

function isOurs(line: string): boolean {
  return /[\\/]node_modules[\\/]mikro-orm-jobs[\\/]/.test(line);
}

/** Formats a value without calling its custom inspect function. */
function inspected(value: unknown): string {
  try {
    return inspect(value, { depth: 2, customInspect: false, maxArrayLength: 20, maxStringLength: 1000 });
  } catch {
    return `of type ${typeof value}, it can't be shown`;
  }
}

function read(error: unknown, property: 'name' | 'message' | 'stack'): string | undefined {
  try {
    const value = (error as Partial<Record<typeof property, unknown>>)[property];
    return typeof value === 'string' ? value : undefined;
  } catch {
    // Null, undefined, or a getter or a proxy that throws.
    return undefined;
  }
}

const maxCauses = 100;

/**
 * Returns the thrown value and its causes (`cause`, and the `errors` of an AggregateError), breadth-first, without
 * duplicates, and at most 100. Accepts any value and never throws.
 */
export function withCauses(error: unknown): unknown[] {
  const found = new Set([error]);

  // Iterating a Set also visits the items that are added during the loop.
  for (const each of found) {
    for (const cause of causesOf(each)) {
      if (found.size < maxCauses && cause !== undefined && cause !== null) {
        found.add(cause);
      }
    }
  }

  return [...found];
}

function causesOf(error: unknown): unknown[] {
  if (typeof error !== 'object' || error === null) {
    return [];
  }

  try {
    const { cause, errors } = error as { cause?: unknown; errors?: unknown };
    return [cause, ...(Array.isArray(errors) ? (errors as unknown[]).slice(0, maxCauses) : [])];
  } catch {
    // A getter or proxy threw: treat the error as having no causes.
    return [];
  }
}
