import { randomUUID } from 'node:crypto';
import type { Micros } from './clock.ts';

/** Generates a UUIDv7 for this time. The ids sort chronologically, with microsecond precision. */
export function timedId(at: Micros): string {
  return `${timeOf(at)}-${randomUUID().slice(-17)}`;
}

/** A lower bound for range queries: it sorts before all ids of this time, and after all earlier ids. */
export function firstIdAt(at: Micros): string {
  return `${timeOf(at)}-`;
}

/** Milliseconds, then the microseconds in place of the first random bits, as RFC 9562 allows. */
function timeOf(at: Micros): string {
  const ms = Math.floor(at / 1000)
    .toString(16)
    .padStart(12, '0');
  const micros = (at % 1000).toString(16).padStart(3, '0');

  return `${ms.slice(0, 8)}-${ms.slice(8)}-7${micros}`;
}
