import { types } from 'node:util';
import { dateOf, type Micros } from '../basics/clock.ts';
import { errorText } from '../basics/error-text.ts';
import { storable } from '../basics/text.ts';

/** A line that a handler wrote with `job.log()`. */
export interface JobLogLine {
  /** The number of the attempt that wrote it, starting at 1. */
  readonly attempt: number;
  readonly at: Date;
  readonly message: string;
}

export const maxLogBytes = 32_768;
/**
 * The length at which a message is cut. An escaped character takes six bytes, so a line stays below half of
 * `maxLogBytes`, and `BoundedLog` never has to drop its first or its newest line.
 */
const maxMessageLength = 2000;
/** Reserved for the line that counts the dropped ones. */
const noticeBytes = 64;

/** The first and the last lines of an attempt, within `maxLogBytes`. */
export class BoundedLog {
  readonly #first: string[] = [];
  readonly #last: string[] = [];
  #bytes = 0;
  #dropped = 0;
  /** When the oldest line that isn't among the first was written. It is the first to be dropped. */
  #gapAt: Micros | null = null;

  /** The value of the attempt's `log` column. */
  get text(): string {
    const notice = `[${this.#dropped} ${this.#dropped === 1 ? 'line' : 'lines'} dropped]`;
    return this.#first.join('') + (this.#dropped === 0 ? '' : encodeLine(this.#gapAt!, notice)) + this.#last.join('');
  }

  /** @param message a result of `logMessageOf()` */
  add(at: Micros, message: string): void {
    const line = encodeLine(at, message);
    this.#bytes += line.length;
    if (this.#bytes > maxLogBytes / 2) this.#gapAt ??= at;
    (this.#gapAt === null ? this.#first : this.#last).push(line);

    while (this.#bytes > maxLogBytes - noticeBytes) {
      this.#bytes -= this.#last.shift()!.length;
      this.#dropped++;
    }
  }
}

/** JSON in ASCII: the log is written with the outcome, which must not fail because of the database's encoding. */
function encodeLine(at: Micros, message: string): string {
  const escape = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return `${JSON.stringify([dateOf(at).getTime(), message]).replace(/[^ -~]/g, escape)}\n`;
}

/** Parses the `log` column. Skips the lines that a manual edit has made unreadable. */
export function parseLog(attempt: number, text: string): JobLogLine[] {
  return text
    .trimEnd()
    .split('\n')
    .flatMap(line => {
      try {
        const [ms, message] = JSON.parse(line) as unknown[];
        const at = new Date(typeof ms === 'number' ? ms : NaN);
        return typeof message === 'string' && !Number.isNaN(at.getTime())
          ? Object.freeze({ attempt, at, message })
          : [];
      } catch {
        return [];
      }
    });
}

/**
 * Converts the argument of `job.log()`, and never throws. A long message loses its end and not its middle, so that no
 * secret is separated from the key by which the dashboard masks it.
 */
export function logMessageOf(value: unknown): string {
  const text = textOf(value);
  const start = () => text.slice(0, maxMessageLength - 1).replace(/[\ud800-\udbff]$/, '');

  return storable(text.length > maxMessageLength ? `${start()}…` : text);
}

const unprintable = '[unprintable value]';

function textOf(value: unknown): string {
  try {
    if (typeof value !== 'object') return String(value as string);
    return isError(value) ? errorText(value) : jsonOf(value);
  } catch {
    return unprintable;
  }
}

/**
 * JSON of any object, with no more values than a line can show. `inspect()` would print an entity's hidden properties,
 * and the dashboard's masking doesn't know its escapes.
 */
function jsonOf(root: unknown): string {
  let valuesLeft = maxMessageLength;

  const copyOf = (read: () => unknown, parents: readonly unknown[]): unknown => {
    try {
      const given = read();
      if (parents.includes(given)) return '[circular]';
      const value = simplified(given);
      if (typeof value !== 'object' || value === null) return value;
      if (isOpaque(value)) return `[${classNameOf(value)}]`;
      // Throws for a circular service, such as `job.em`, whose internals hold the database's password.
      if (parents.length > 0 && isClassInstance(value)) JSON.stringify(value);

      const path = [...parents, given];
      const entries: Array<[string | number, unknown]> = [];
      for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
        if (valuesLeft-- <= 0) break;
        entries.push([key, copyOf(() => Reflect.get(value, key), path)]);
      }
      return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
    } catch {
      return unprintable;
    }
  };

  return String(JSON.stringify(copyOf(() => root, [])));
}

/** Applies `toJSON()`, and replaces what `JSON.stringify()` would refuse, print as `{}` or list byte by byte. */
function simplified(value: unknown): unknown {
  if (typeof value === 'bigint' || isError(value)) return String(value);
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (types.isMap(value)) return Object.fromEntries(value as Map<string, unknown>);
  if (types.isSet(value)) return [...value];

  const custom = value as { toJSON?: () => unknown } | null | undefined;
  return typeof custom?.toJSON === 'function' ? custom.toJSON() : value;
}

/** Whether JSON would show a class instance, such as a `Response` or a promise, as `{}`. */
function isOpaque(value: object): boolean {
  return isClassInstance(value) && Object.keys(value).length === 0;
}

function isClassInstance(value: object): boolean {
  return !Array.isArray(value) && (value.constructor?.name ?? 'Object') !== 'Object';
}

/** A generator's constructor has no name, so the fallback is `Symbol.toStringTag`. */
function classNameOf(value: object): string {
  return value.constructor.name || Object.prototype.toString.call(value).slice('[object '.length, -1);
}

function isError(value: unknown): value is Error {
  return Error.isError(value) || value instanceof Error;
}
