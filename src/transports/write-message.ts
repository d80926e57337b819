import { isPromise, isUint8Array } from 'node:util/types';
import { errorText } from '../core/basics/error-text.ts';
import { InvalidOptionError, shown } from '../core/basics/errors.ts';
import { byteLength, firstLineOf } from '../core/basics/text.ts';
import type { OutgoingMessage } from '../core/messages/transport.ts';
import { keyHeader } from './read-document.ts';

/** What a broker's `write` option returns for one message. */
export interface WriteResult {
  /** A string is sent as UTF-8. @default the message's `document`: `{"id":…,"name":…,"version":…,"content":…}` */
  readonly body?: string | Uint8Array;
  /**
   * Up to 4 KiB of headers, sent beside the ordering key and the trace context. Those whose value is `undefined` are
   * omitted. A name has 1 to 255 visible ASCII characters, without a colon, and each header counts 6 more bytes.
   * The headers of the library and of the broker can't be set.
   */
  readonly headers?: Readonly<Record<string, string | undefined>>;
}

/** A validated result of `write`, with the defaults of `body` and `headers`. */
export type Written<Result extends WriteResult> = Partial<Omit<Result, keyof WriteResult>> & {
  readonly body: Buffer;
  readonly headers: readonly Header[];
};

/** Returns an error instead of throwing it, so that only this message fails. */
export type Writer<Result extends WriteResult> = (message: OutgoingMessage) => Written<Result> | Error;

/** The broker-specific part of validating what `write` returns. */
export interface WriteRules {
  /** The fields besides `body` and `headers`. */
  readonly fields: Readonly<Record<string, FieldRule>>;
  readonly reservedHeaders: RegExp;
  /** Returns the rule that a header's value breaks, or null. */
  readonly brokenValueRule: (name: string, value: string) => string | null;
}

type FieldRule = readonly [expected: string, isValid: (value: unknown) => boolean];
type Header = readonly [name: string, value: string];

const commonFields: WriteRules['fields'] = {
  body: ['a well-formed string or a Uint8Array', value => isText(value) || isUint8Array(value)],
  headers: ['a plain object', isRecord],
};
const libraryHeaders = new Set([keyHeader, 'traceparent', 'tracestate', 'baggage']);
/**
 * AMQP sends all properties in one frame, and an oversized frame closes the connection. With the library's own
 * properties, this many bytes fit a frame of 8 KiB, the smallest that RabbitMQ 4.1 and later accept.
 */
const maxHeaderBytes = 4096;
/** The lengths and the type tag that AMQP adds to each header. NATS adds less. */
const bytesPerHeader = 6;

/** Wraps a broker's `write` option in the validation of its results. @throws InvalidOptionError */
export function writerOf<Result extends WriteResult>(
  write: ((message: OutgoingMessage) => Result) | undefined,
  rules: WriteRules,
): Writer<Result> {
  if (write !== undefined && typeof write !== 'function') {
    throw new InvalidOptionError('write', 'be a function such as `message => ({ body: message.content })`', write);
  }
  const known = new Map(Object.entries({ ...commonFields, ...rules.fields }));

  return message => {
    try {
      const fields = write === undefined ? {} : checkedFields(write(message), known);
      const { body = message.document, headers = {} } = fields;
      // Buffer.from() copies bytes, because an encoder may reuse its buffer for the next message of the batch.
      return { ...fields, body: Buffer.from(body), headers: checkedHeaders(headers, rules) } as Written<Result>;
    } catch (error) {
      // The relay logs each distinct first line, so that line has to name the cause.
      return error instanceof InvalidOptionError && error.option === 'write'
        ? error
        : new Error(`The \`write\` option threw ${firstLineOf(errorText(error))}`, { cause: error });
    }
  };
}

function checkedFields(result: unknown, known: ReadonlyMap<string, FieldRule>): WriteResult {
  if (discardPromises(result, 2)) {
    throw invalid('be synchronous, but its result is or contains a promise');
  }
  if (!isRecord(result)) {
    throw invalid(`return an object such as \`{ body }\`, got ${typeOf(result)}`);
  }

  const unknown = Object.keys(result).find(name => !known.has(name));
  if (unknown !== undefined) {
    throw invalid(`not return the field ${shown(unknown)}. Valid fields: ${[...known.keys()].join(', ')}`);
  }

  const fields: Record<string, unknown> = {};
  for (const [name, [expected, isValid]] of known) {
    const value = (fields[name] = result[name]);
    if (value !== undefined && !isValid(value)) {
      throw invalid(`return ${expected} as \`${name}\`, got ${typeOf(value)}`);
    }
  }
  return fields;
}

/**
 * Handles the rejections of all promises down to `depth` levels, which would otherwise end the process.
 *
 * @returns whether there were any
 */
function discardPromises(value: unknown, depth: number): boolean {
  if (isPromise(value) || (isRecord(value) && typeof value.then === 'function')) {
    Promise.resolve(value).catch(() => {});
    return true;
  }

  const children = depth > 0 && isRecord(value) ? Object.values(value) : [];
  return children.map(child => discardPromises(child, depth - 1)).includes(true);
}

function checkedHeaders(given: Readonly<Record<string, unknown>>, rules: WriteRules): readonly Header[] {
  const headers = Object.entries(given)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => checkedHeader(name, value, rules));

  const bytes = headers.reduce((sum, [name, value]) => sum + name.length + byteLength(value) + bytesPerHeader, 0);
  if (bytes > maxHeaderBytes) {
    throw invalid(`return at most ${maxHeaderBytes} bytes of headers. Put large values into the body`);
  }
  return headers;
}

function checkedHeader(name: string, value: unknown, { reservedHeaders, brokenValueRule }: WriteRules): Header {
  if (!/^[!-9;-~]{1,255}$/.test(name)) {
    throw invalid(`return header names of 1 to 255 visible ASCII characters without a colon, got ${shown(name)}`);
  }
  if (libraryHeaders.has(name.toLowerCase()) || reservedHeaders.test(name)) {
    throw invalid(`not set the header ${shown(name)}, which is reserved for the library or the broker`);
  }
  if (!isText(value)) {
    throw invalid(`give the header ${shown(name)} a well-formed string, got ${typeOf(value)}`);
  }

  const rule = brokenValueRule(name, value);
  if (rule !== null) {
    throw invalid(`give the header ${shown(name)} ${rule}`);
  }
  return [name, value];
}

/** Has no value: the error is stored and logged, and a body or header may hold a secret. */
function invalid(rule: string): InvalidOptionError {
  return new InvalidOptionError('write', rule, undefined, { message: `Invalid option: \`write\` must ${rule}.` });
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.isWellFormed();
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeOf(value) === 'Object';
}

/** Such as `number`, `null`, `Object` or `Map`. */
function typeOf(value: unknown): string {
  if (value === null) {
    return 'null';
  }
  return typeof value === 'object' ? Object.prototype.toString.call(value).slice(8, -1) : typeof value;
}
