import { defineEntity, p, type EntityManager, type EntitySchema } from '@mikro-orm/core';
import { assertNoAmbientTransaction } from '../../src/adapter/transactions/state/open-transaction.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { LogFields, Logger } from '../../src/core/basics/logger.ts';
import type { Message } from '../../src/core/messages/message.ts';
import type { Submission } from '../../src/core/job/submission.ts';
import type { Micros } from '../../src/core/basics/clock.ts';
import { InboxMessage, Job, jobEntities, OutboxMessage } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import type { UnitOfWorkOptions } from '../../src/unit-of-work/options.ts';
import type { Unit } from '../../src/unit-of-work/unit.ts';
import { UnitOfWork } from '../../src/unit-of-work/unit-of-work.ts';
import { adapterOf } from '../support/adapter.ts';
import { createOrm, type CreateOptions, type Driver, type TestOrm } from '../support/orm.ts';
import { ManualTime } from './manual-time.ts';

export class Payment {
  id!: string;
  amount!: number;

  constructor(id: string, amount = 1) {
    this.id = id;
    this.amount = amount;
  }
}

export const paymentSchema: EntitySchema<Payment> = defineEntity<Payment>({
  class: Payment,
  name: 'Payment',
  tableName: 'payment',
  properties: {
    id: p.string().primary(),
    amount: p.integer(),
  },
});

export const entities = [paymentSchema, ...jobEntities];
export const sendReceipt = defineJob<{ payment: string }>()({ name: 'receipt.send' });

export type Em = TestOrm['em'];

export interface World {
  readonly orm: TestOrm;
  readonly driver: Driver;
  readonly unitOfWork: UnitOfWork<Em>;
  readonly time: ManualTime;
  readonly logged: LogFields[];
  readonly queries: string[];
}

export interface WorldOptions extends CreateOptions {
  readonly uow?: UnitOfWorkOptions;
}

/** A real unit of work on its own database, with a manual clock and timers. */
export async function createWorld(driver: Driver, { uow, ...options }: WorldOptions = {}): Promise<World> {
  const queries: string[] = [];
  const orm = await createOrm(driver, entities, {
    debug: ['query'],
    logger: message => queries.push(plain(message)),
    ...options,
  });
  queries.length = 0;

  return { orm, queries, driver, ...createUnitOfWork(orm, uow) };
}

/** Resets for the next test: empty tables, a new clock, and the given options. */
export async function refresh({ orm, queries, driver }: World, uow: UnitOfWorkOptions = {}): Promise<World> {
  const em = orm.em.fork({ disableContextResolution: true });
  for (const { tableName } of entities.map(({ meta }) => meta)) {
    await em.execute(`delete from ${tableName}`);
  }
  queries.length = 0;

  return { orm, queries, driver, ...createUnitOfWork(orm, uow) };
}

/** Another process's unit of work, as far as the database can tell. */
export function createUnitOfWork(
  orm: TestOrm,
  options: UnitOfWorkOptions = {},
  time = new ManualTime(),
): Pick<World, 'unitOfWork' | 'time' | 'logged'> {
  const jobs = new Jobs<Em>({ orm });
  const logged: LogFields[] = [];
  const log = (fields: LogFields) => void logged.push(fields);
  const logger: Logger = { info: log, warn: log, error: log };

  const adapter = adapterOf(orm.em as EntityManager, time, { preparedStatements: false });
  const { dialect, session, budget } = adapter;
  const unitOfWork = new UnitOfWork<Em>({
    dialect,
    session,
    budget,
    connectionLimit: { ms: 30_000, setTimer: time.setTimer },
    em: orm.em,
    context: [],
    refuseAmbientTransaction: operation => assertNoAmbientTransaction(orm.em, operation, 'Call it outside.'),
    notifyRelays: () => {},
    stage: (em, ...given) => jobs.stage(em, ...(given as [Submission])),
    stageBuffered: adapter.stageBuffered.bind(adapter),
    traced: given => given,
    delay: time.delay,
    setTimer: time.setTimer,
    clock: time,
    random: () => 0.5,
    logger,
    options: { busyWait: 0, retry: { jitter: 0 }, ...options },
  });

  return { unitOfWork, time, logged };
}

export function aMessage(overrides: Partial<Message> = {}): Message {
  return { id: 'm-1', name: 'order.paid', version: '1', content: '{"order":1}', ...overrides };
}

/** A callback that writes a business row, a job and an outgoing message. */
export async function handleOrder({ em, stage, outbox }: Unit<Em>): Promise<void> {
  em.persist(new Payment('p'));
  outbox.add(aMessage({ id: 'm-1:out' }));
  await stage(sendReceipt.create({ payment: 'p' }, { id: 'j' }));
}

/** The stored rows after the message was handled once. */
export const handled = { payments: ['p'], jobs: ['j'], outbox: ['m-1:out'], inbox: ['m-1/billing: processed'] };

export interface Stored {
  readonly payments: string[];
  readonly jobs: string[];
  readonly outbox: string[];
  readonly inbox: string[];
}

/** The database contents, read outside the unit of work: ids, and states for the inbox. */
export async function stored({ orm }: Pick<World, 'orm'>): Promise<Stored> {
  const em = orm.em.fork({ disableContextResolution: true });
  const [payments, jobs, outbox, inbox] = [
    await em.find(Payment, {}, { orderBy: { id: 'asc' } }),
    await em.find(Job, {}, { orderBy: { id: 'asc' } }),
    await em.find(OutboxMessage, {}, { orderBy: { createdAt: 'asc' } }),
    await em.find(InboxMessage, {}, { orderBy: { messageId: 'asc', consumer: 'asc' } }),
  ];

  return {
    payments: payments.map(({ id }) => id),
    jobs: jobs.map(({ id }) => id),
    outbox: outbox.map(({ id }) => id),
    inbox: inbox.map(({ messageId, consumer, state }) => `${messageId}/${consumer}: ${state}`),
  };
}

export const nothingStored: Stored = { payments: [], jobs: [], outbox: [], inbox: [] };

export async function receiptOf({ orm }: Pick<World, 'orm'>, messageId = 'm-1', consumer = 'billing') {
  return orm.em.fork({ disableContextResolution: true }).findOneOrFail(InboxMessage, { messageId, consumer });
}

export async function outboxOf({ orm }: Pick<World, 'orm'>, id: string) {
  return orm.em.fork({ disableContextResolution: true }).findOneOrFail(OutboxMessage, { id });
}

/** Inserts a receipt as another delivery would have left it. */
export async function leaveReceipt(
  world: Pick<World, 'orm' | 'unitOfWork' | 'time'>,
  columns: Readonly<Record<string, unknown>>,
) {
  await world.unitOfWork.consume(aMessage(), 'billing', async () => {});
  if (Object.keys(columns).length === 0) return;
  const sets = Object.keys(columns).map(column => `${column} = ?`);
  await world.orm.em
    .fork()
    .execute(
      `update durable_inbox_message set ${sets.join(', ')} where message_id = 'm-1' and consumer = 'billing'`,
      Object.values(columns),
    );
}

export function inMs(time: ManualTime, ms: number): Micros {
  return time.now() + ms * 1000;
}

/** A promise that the test resolves. */
export function gate(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve!: () => void;
  const promise = new Promise<void>(open => (resolve = open));

  return { promise, resolve };
}

function plain(message: string): string {
  return message
    .replaceAll(/\u001b\[\d+m/g, '')
    .replace(/^\[query\] /, '')
    .replace(/ \[took .*$/s, '');
}
