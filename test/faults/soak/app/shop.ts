import type { Jobs, RegisteredHandler } from '../../../../src/index.ts';
import type { Rule } from '../../../support/start-journal.ts';
import type { Em } from './ledger.ts';

export interface Shop {
  readonly jobs: Jobs<Em>;
  readonly fork: () => Em;
  readonly hasBroker: boolean;
  /** False on Kafka, where a copy of a message can wait in its partition for any time. */
  readonly prunesReceipts: boolean;
  /** Takes a moment, like a call to another system. Reports a second process that works on the same key. */
  readonly work: (key: string) => Promise<void>;
}

export interface Features {
  readonly handlers: ReadonlyArray<RegisteredHandler<Em>>;
  /** Upserts the cron schedules. */
  readonly schedule: () => Promise<unknown>;
  /** Enqueues the work of one request. */
  readonly serve: (id: string) => Promise<void>;
  /** Does an operator's periodic work. */
  readonly operate: () => Promise<void>;
}

export const definitionCount = 206;
export const requeue = { onInterrupt: 'requeue' } as const;
export const cronSeconds = 2;
export const tenantLimit = { concurrency: 2, max: 4, perMs: 2000 };

/** The queue, the topic and group, or the subject, stream and durable consumer, that receives one message for each order. */
export const destination = 'warehouse';

/** Limit keys. A kill blocks a key until the lease expires, so a few keys couldn't keep up. */
export const accountIds = Array.from({ length: 30 }, (_, n) => [`tenant:${n}`, `account:${n}`]).flat();

/** The keys of numbered messages on Kafka. A kill blocks them in the same way. */
export const customerIds = Array.from({ length: 100 }, (_, n) => `customer:${n}`);

/** Each row counts the jobs or messages of a key, and its lock serializes the transactions that add them. */
export async function createAccounts(em: Em): Promise<void> {
  const rows = [...accountIds, ...customerIds].map(id => `('${id}', 0)`);
  await em.execute('create table account (id varchar(32) primary key, entries integer)');
  await em.execute(`insert into account (id, entries) values ${rows.join()}`);
}

/** The id of a limited job is its key and its position among the entries of that key. */
export function rulesOf(id: string, { concurrency, ...rate } = tenantLimit): Rule[] {
  const [group, position] = id.split('/') as [string, string?];
  if (group.startsWith('tenant:')) return [{ group, concurrency, rate }];

  return group.startsWith('account:') ? [{ group, concurrency: 1, position: Number(position) }] : [];
}

/** Numbers the occurrences of a schedule consecutively, so that a missing one leaves a gap. */
export async function occurrenceOf(jobs: Jobs<Em>, id: string): Promise<string> {
  const job = await jobs.scope('').get(id);
  return String(job!.notBefore!.getTime() / 1000 / cronSeconds);
}

export function chance(probability: number): boolean {
  return Math.random() < probability;
}

export function oneOf<T>(values: readonly T[]): T {
  return values[Math.floor(Math.random() * values.length)]!;
}

export function randomAmount(): number {
  return Math.ceil(Math.random() * 1e6);
}
