import { defineEntity, p } from '@mikro-orm/core';
import { defineJob, jobEntities } from '../../src/index.ts';
import type { Rule } from '../support/start-journal.ts';

/** A committed order. */
class Order {
  id!: string;
}

/** One row per handler effect. It has no unique key, so that a duplicate effect is visible. */
class Booking {
  id!: number;
  jobId!: string;
}

/** A job whose `submit` resolved. */
class Promised {
  id!: string;
}

/** Counts the entries of an account, and makes the transactions that add one take turns. */
class Account {
  id!: string;
  entries!: number;
}

export const entities = [
  defineEntity({
    class: Account,
    name: 'Account',
    tableName: 'account',
    properties: { id: p.string().primary(), entries: p.integer() },
  }),
  defineEntity({ class: Promised, name: 'Promised', tableName: 'promised', properties: { id: p.string().primary() } }),
  defineEntity({ class: Order, name: 'Order', tableName: 'placed_order', properties: { id: p.string().primary() } }),
  defineEntity({
    class: Booking,
    name: 'Booking',
    tableName: 'booking',
    properties: { id: p.integer().primary().autoincrement(), jobId: p.string().fieldName('job_id') },
  }),
  ...jobEntities,
];

// No process is killed a hundred times while it runs one and the same job.
const again = { onInterrupt: 'requeue', maxAttempts: 100 } as const;

/** Books inside `job.transactional()`. */
export const charge = defineJob<{ order: string }>()({ name: 'charge', ...again });
/** Follows its order's charge. */
export const receipt = defineJob<{ order: string }>()({ name: 'receipt', ...again });
/** Throws when it starts for the first time. */
export const flaky = defineJob<{ order: string }>()({ name: 'flaky', retry: { base: '500ms', cap: '2s' }, ...again });
/** Submitted by itself; books inside `job.transactional()`. */
export const refund = defineJob<object>()({ name: 'refund', ...again });
/** The same, but it books in its own statement and is settled in a batch. */
export const notice = defineJob<object>()({ name: 'notice', ...again });
/** Staged by the consumer of an order's message. */
export const ship = defineJob<{ order: string }>()({ name: 'ship', ...again });
/** Limited per tenant, in concurrency and rate. */
export const sync = defineJob<{ tenant: string }>()({
  name: 'sync',
  limit: { key: ({ tenant }) => tenant, concurrency: 2, rate: { max: 5, per: '1s' } },
  ...again,
});
/** Runs in the order of its account's entries, and sometimes throws. */
export const post = defineJob<{ account: string }>()({
  name: 'post',
  limit: { key: ({ account }) => account, ordered: true },
  retry: { base: '100ms', cap: '500ms' },
  ...again,
});
/** Stages two parcels in pages, waits for them and for a signal, and then books in a step. */
export const pack = defineJob<object>()({
  name: 'pack',
  steps: ['pages', 'parcels', 'book'],
  signals: { sealed: true },
  ...again,
});
/** A member of a pack's batch. The first one sends the signal. */
export const parcel = defineJob<{ pack: string; page: number }>()({ name: 'parcel', ...again });
/** Fires every second. */
export const tick = defineJob<object>()({ name: 'tick', ...again });

/** Each is the key of its limited jobs. */
export const accountIds = [0, 1, 2, 3].flatMap(n => [`tenant:${n}`, `account:${n}`]);

/** The id of a limited job is its key and its position among the entries of that key. */
export function rulesOf(id: string): Rule[] {
  const [group, position] = id.split('/') as [string, string?];
  if (position === undefined) return [];

  return group.startsWith('tenant:')
    ? [{ group, concurrency: 2, rate: { max: 5, perMs: 1000 } }]
    : [{ group, concurrency: 1, position: Number(position) }];
}

/** The jobs of an order, by what they are. */
export const jobIdsOf = (order: string) => ({
  charge: `${order}:charge`,
  receipt: `${order}:receipt`,
  flaky: `${order}:flaky`,
  ship: `${order}:ship`,
  pack: `${order}:pack`,
  firstParcel: `${order}:pack:1`,
  secondParcel: `${order}:pack:2`,
});

/** A quarter of the orders have a job with steps. */
export const isPacked = (order: string) => order < '4';

/** The queue, or the subject, stream and durable consumer, that receives one message for each order. */
export const destination = 'warehouse';

/** The booking that the consumer's callback writes beside the job that it stages. */
export const messageLabelOf = (order: string) => `message:${order}`;

/** What a job is booked as. The id of a submitted one is the library's, and doesn't say what it was. */
export function labelOf({ id, name }: { readonly id: string; readonly name: string }): string {
  return name === refund.name || name === notice.name ? `${name}:${id}` : id;
}
