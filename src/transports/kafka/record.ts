import { isUtf8 } from 'node:buffer';
import type { Message } from '../../core/messages/message.ts';
import { readDocument } from '../read-document.ts';
import type { StreamPlace } from '../source.ts';
import { nameOf, type RawRecord } from './client.ts';

/** A record as `read`, `key` and `filter` get it. */
export interface KafkaRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** In milliseconds since the Unix epoch. */
  readonly timestamp: number;
  readonly key: Buffer | null;
  /** Null for a tombstone. */
  readonly value: Buffer | null;
  /** The last value of each name. */
  readonly headers: Readonly<Record<string, Buffer | undefined>>;
}

/** What is stored beside the value of a record. */
interface StoredFields extends Omit<KafkaRecord, 'value'> {
  readonly isTombstone: boolean;
}

export function recordOf({ topic, partition, offset, timestamp, key, value, headers = [] }: RawRecord): KafkaRecord {
  return { topic, partition, offset, timestamp, key: key ?? null, value, headers: headersOf(headers) };
}

/** Without a prototype, so that a missing header named `constructor` is undefined. */
function headersOf(all: readonly object[]): KafkaRecord['headers'] {
  const headers = Object.create(null) as KafkaRecord['headers'];
  for (const each of all) Object.assign(headers, each);

  return headers;
}

export function placeOf(record: KafkaRecord): string {
  return `${nameOf(record)}:${record.offset}`;
}

/** A record of the oldest format has the timestamp -1. */
export function streamPlaceOf({ offset, timestamp }: KafkaRecord): StreamPlace {
  return { position: offset, sentAt: timestamp > 0 ? timestamp * 1000 : undefined };
}

/** A binary key is hexadecimal, because decoding it as UTF-8 would merge different keys. */
export function keyOf({ key }: KafkaRecord): string | null {
  return key?.length ? key.toString(isUtf8(key) ? 'utf8' : 'hex') : null;
}

export function readRecord({ value }: KafkaRecord): Message {
  return readDocument(value?.toString() ?? '');
}

export function fieldsOf({ value, ...fields }: KafkaRecord): StoredFields {
  return { ...fields, isTombstone: value === null };
}

export function restoreRecord(stored: object, body: Buffer): { readonly delivery: KafkaRecord } & StreamPlace {
  const { isTombstone, headers, ...fields } = stored as StoredFields;
  const delivery = { ...fields, value: isTombstone ? null : body, headers: headersOf([headers]) };

  return { delivery, ...streamPlaceOf(delivery) };
}
