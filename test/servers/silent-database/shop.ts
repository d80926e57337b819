import { defineJob, jobEntities, type Message } from '../../../src/index.ts';
import { mikroOrmMajor, openOrm, type Driver, type OrmOptions, type TestOrm } from '../../support/orm.ts';

export type ServerDriver = Exclude<Driver, 'sqlite'>;

/** How the service stops: one of the ways of docs/graceful-shutdown.md. */
export type Shutdown = 'stopOnSignals' | 'NestJS' | 'consumer only' | 'own handler';

export interface Settings {
  readonly driver: ServerDriver;
  readonly clientUrl: string;
  /** Of the database, the NATS consumer and its subject. */
  readonly name: string;
  readonly isTls: boolean;
  readonly natsUrl: string;
  readonly shutdown: Shutdown;
}

export interface Order {
  readonly id: string;
  /** Runs in the handler's transaction. */
  readonly statement?: string;
}

export const placeOrder = defineJob<Order>()({ name: 'order.place', onInterrupt: 'requeue' });

/** Has no unique key, so that a repeated effect is a second row. */
export const createEffectTable = 'create table effect (handler varchar(20) not null, order_id varchar(20) not null)';

export function messageOf(name: string, order: Order): Message {
  return { id: `${name}:${order.id}`, name: `order.${name}`, version: '1', content: JSON.stringify(order) };
}

export function connect({ driver, clientUrl, name, isTls }: Settings): Promise<TestOrm> {
  const connection = isTls ? { ssl: { rejectUnauthorized: false } } : {};
  const options = { clientUrl, driverOptions: mikroOrmMajor === 6 ? { connection } : connection } as OrmOptions;

  return openOrm(driver, jobEntities, { ...options, dbName: name });
}
