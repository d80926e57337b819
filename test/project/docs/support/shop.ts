import type { EntityManager as CoreEntityManager } from '@mikro-orm/core';
import { defineEntity, MikroORM, p, type EntityManager } from '@mikro-orm/sqlite';
import type { TestingModule } from '@nestjs/testing';
import type { ConnectionOptions } from 'bullmq';
import type { Message } from '../../../../src/core/messages/message.ts';
import {
  defineJob,
  jobEntities,
  Jobs,
  type JobDefinition,
  type JobMiddleware,
  type JobHandler,
  type RegisteredHandler,
  type TraceContext,
  type Transport,
} from '../../../../src/index.ts';
import type { JobsModuleOptions } from '../../../../src/nestjs/index.ts';
import { createTables, type TestOrm } from '../../../support/orm.ts';

// The shop that all documentation samples use. It defines every name that a page uses without defining it.

export class Order {
  id: string;
  status: 'open' | 'withdrawn';

  constructor(id: string) {
    this.id = id;
    this.status = 'open';
  }
}

export class Payment {
  orderId: string;
  chargeId: string | null;

  constructor(orderId: string, chargeId: string | null = null) {
    this.orderId = orderId;
    this.chargeId = chargeId;
  }
}

export const entities = [
  ...jobEntities,
  defineEntity<Order>({
    class: Order,
    name: 'Order',
    tableName: 'orders',
    properties: { id: p.string().primary(), status: p.string().$type<Order['status']>() },
  }),
  defineEntity<Payment>({
    class: Payment,
    name: 'Payment',
    tableName: 'payment',
    properties: { orderId: p.string().primary(), chargeId: p.string().nullable() },
  }),
];

export const chargeCard = defineJob<{ orderId: string }>()({ name: 'card.charge', queue: 'billing' });
export const sendReceipt = defineJob<{ orderId: string }>()({ name: 'receipt.send', onInterrupt: 'requeue' });
export const closeBooks = defineJob<{ region: string }>()({ name: 'books.close' });

export interface Charge {
  readonly id: string;
  readonly isDeclined: boolean;
  readonly isBusy: boolean;
}

/** A fake bank. */
export const bank = {
  async charge(
    { orderId }: { readonly orderId: string },
    _options: { readonly idempotencyKey?: string; readonly signal?: AbortSignal },
  ): Promise<Charge> {
    return { id: `ch_${orderId}`, isDeclined: false, isBusy: false };
  },
  async findCharge(_filter: { readonly idempotencyKey: string }): Promise<Charge | null> {
    return null;
  },
};

/** A fake mail server. */
export const mailer = { async send(_orderId: string, _signal?: AbortSignal): Promise<void> {} };

export const handleCharge: JobHandler<typeof chargeCard> = async job => {
  await bank.charge(job.payload, { idempotencyKey: job.idempotencyKey, signal: job.signal });
};
export const handleReceipt: JobHandler<typeof sendReceipt> = job => mailer.send(job.payload.orderId, job.signal);

/** What a broker, or a test, has received. */
export const sent: Message[] = [];
/** A fake broker. */
export const transport: Transport = {
  publish: async messages => {
    sent.push(...messages);
  },
};

export { Jobs, type EntityManager };

// These are only compiled.
export declare const connection: ConnectionOptions;
export declare const bus: { send(messages: object[], options: { readonly signal: AbortSignal }): Promise<void> };
export declare const registry: {
  getRegistryId(subject: string, version: number | string): Promise<number>;
  encode(registryId: number, payload: object): Promise<Buffer>;
  decode(value: Buffer): Promise<{ eventId?: string; orderId: string }>;
};
export declare const kafkaBroker: Required<Transport>;
export declare const natsBroker: Required<Transport>;
export declare const book: (content: string) => Promise<void>;
export declare const writeBooking: (em: EntityManager, sale: { orderId: string }) => Promise<void>;
export declare const warehouse: { reserve(orderId: string): Promise<void>; release(orderId: string): Promise<void> };
export declare const hotel: {
  reserve(room: { bookingId: string; room: string }, options: { readonly signal: AbortSignal }): Promise<void>;
  release(filter: { readonly bookingId: string }): Promise<void>;
};
export declare const place: JobDefinition<{ orderId: string }, { orderId: string }>;
export declare const handlePlace: RegisteredHandler<EntityManager>;
export declare const refundCharge: (chargeId: string) => Promise<void>;
export declare class Account {
  id: string;
  balance: number;
}
export declare class SoldOutError extends Error {}
export declare const notifyShop: JobDefinition<{ customer: string }, { customer: string }>;
export declare const receiverOf: (customer: string) => Promise<{ readonly url: string; readonly secret: string }>;
export declare class OrderService {
  constructor(em: unknown, jobs: Jobs);
  place(orderId: string): Promise<void>;
}
export declare const orders: OrderService;
export declare const emDouble: EntityManager;
export declare class ReceiptService {
  send(orderId: string, signal: AbortSignal): Promise<void>;
}
export declare const tenantOf: (message: Message) => string;
export declare class AppModule {}
// The NestJS guide defines these, and its reference page uses them.
export declare const app: TestingModule;
export declare const testOrmConfig: object;
export declare const jobsOptions: (config: object) => JobsModuleOptions;
export declare class Receipts {}
export declare class Tenants {
  readonly middleware: Array<JobMiddleware<CoreEntityManager>>;
  run<T>(em: CoreEntityManager, tenant: string, next: () => T): T;
}
export declare class TenantOrders {
  place(orderId: string): Promise<void>;
}
export declare class AdminGuard {
  canActivate(): boolean;
}
export declare const server: { close(): Promise<void> };
export declare const relay: { stop(): Promise<void> };
export declare const request: { readonly headers: { readonly traceparent: string } };
export declare const metrics: { observe(name: string, value: number, labels: Readonly<Record<string, string>>): void };
export declare const Sentry: { captureException(error: unknown, context: { tags: Record<string, string> }): void };
export declare const tracer: {
  activeContext(): TraceContext | undefined;
  span<T>(name: string, parent: TraceContext | null, work: () => Promise<T>): Promise<T>;
};

/** The state that is created anew for each page: an empty database and the objects that use it. */
export interface Opened {
  readonly orm: MikroORM;
  readonly jobs: Jobs<EntityManager>;
  readonly em: EntityManager;
  readonly order: Order;
}

export async function open(warn: (entry: object, message: string) => void): Promise<Opened> {
  const orm = await MikroORM.init({ dbName: ':memory:', entities });
  await createTables(orm as unknown as TestOrm);
  const jobs = new Jobs({ orm, logger: { info: () => {}, warn, error: warn } });

  return { orm, jobs, em: orm.em.fork(), order: new Order('order-1') };
}
