import { isInstant } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { isObject } from '../core/basics/known-options.ts';
import { isStorable, sha256 } from '../core/basics/text.ts';
import type { JobFilter, JobOrder, ListPosition, SearchPosition } from '../core/contracts/job-queries.ts';
import { decodeArray, encodeArray } from '../core/input/encoded-array.ts';

/** Encodes the position at which a page ended as an opaque, URL-safe cursor. */
export function cursorOf({ createdAt, scope, id }: ListPosition): string {
  return encodeArray([createdAt, scope, id]);
}

/** @throws InvalidOptionError for an invalid cursor */
export function positionOf(cursor: string): ListPosition {
  const [createdAt, scope, id, ...rest] = decodeArray(cursor);
  if (isMicros(createdAt) && isText(scope) && isText(id) && rest.length === 0) {
    return { createdAt, scope, id };
  }

  throw refused(cursor);
}

/** Like `cursorOf`, for lists whose position is only a scope and an id, such as `admin.recurring()`. */
export function keyCursorOf({ scope, id }: JobKey): string {
  return encodeArray([scope, id]);
}

/** @throws InvalidOptionError for an invalid cursor */
export function keyOfCursor(cursor: string): JobKey {
  const [scope, id, ...rest] = decodeArray(cursor);
  if (isText(scope) && isText(id) && rest.length === 0) {
    return { scope, id };
  }

  throw refused(cursor);
}

/**
 * Encodes the position at which a search ended. The cursor includes a hash of the order and filter, because using it
 * with different ones would skip jobs.
 */
export function searchCursorOf(
  { at, createdAt, scopeHash, id }: SearchPosition,
  order: JobOrder,
  filter: JobFilter,
): string {
  return encodeArray([searchHash(order, filter), at, createdAt, scopeHash, id]);
}

/** @throws InvalidOptionError for an invalid cursor, or one from a different search */
export function searchPositionOf(cursor: string, order: JobOrder, filter: JobFilter): SearchPosition {
  const [name, at, createdAt, scopeHash, id, ...rest] = decodeArray(cursor);
  if (isMicros(at) && isMicros(createdAt) && isText(scopeHash) && isText(id) && rest.length === 0) {
    if (name === searchHash(order, filter)) {
      return { at, createdAt, scopeHash, id };
    }
  }

  throw refused(cursor);
}

/**
 * Hashes the order and filter, except times: a relative bound such as "since yesterday" is a different Date for each
 * page, and changing it skips no jobs.
 */
function searchHash(order: JobOrder, filter: JobFilter): string {
  const conditions = Object.entries(filter)
    .filter(([, value]) => value !== undefined && !isInstant(value))
    .map(([field, value]: [string, unknown]) => JSON.stringify([field, isObject(value) ? sorted(value) : value]));

  return sha256([order, ...conditions.sort()].join()).slice(0, 16);
}

/** Normalizes an array or a metadata object, so that the order of its entries doesn't affect the hash. */
function sorted(value: object): string[] {
  return (Array.isArray(value) ? value : Object.entries(value)).map(item => JSON.stringify(item)).sort();
}

function refused(cursor: string): InvalidOptionError {
  return new InvalidOptionError('cursor', 'be the `next` of a previous page of the same list', cursor);
}

function isMicros(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

/** A cursor is untrusted input from a URL, so strings that a database can't compare must not reach a query. */
function isText(value: unknown): value is string {
  return typeof value === 'string' && isStorable(value);
}
