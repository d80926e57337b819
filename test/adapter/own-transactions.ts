// An application with accounts, and each way in which the library opens a transaction for its code.
import { beforeEach } from '@jest/globals';
import { defineEntity, p, type Collection, type EntityManager, type EventSubscriber } from '@mikro-orm/core';
import type * as Decorators from '@mikro-orm/decorators/legacy';
import { defineJob, defineWorkflow, jobEntities } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { mikroOrmMajor, type Driver } from '../support/orm.ts';
import { aMessage } from '../unit-of-work/world.ts';
import { idsIn, useHost } from './staging/host.ts';
import { orderSchema } from './staging/order.ts';

export const decorators = (await import(
  mikroOrmMajor === 6 ? '@mikro-orm/core' : '@mikro-orm/decorators/legacy'
)) as typeof Decorators;

export type Work = (em: EntityManager) => Promise<unknown>;

export class Account {
  id!: string;
  balance!: number;
  failures!: number;
  fees?: string;
  lock?: object | null;
  entries!: Collection<Entry>;
}

export class Entry {
  id!: string;
  account?: Account | null;
}

const accountSchema = defineEntity({
  class: Account,
  name: 'Account',
  tableName: 'account',
  properties: {
    id: p.string().primary(),
    balance: p.integer(),
    failures: p.integer(),
    fees: p.decimal().precision(8).scale(2).default('0.00'),
    lock: p.json().nullable(),
    entries: () => p.oneToMany(Entry).mappedBy('account'),
  },
});

const entrySchema = defineEntity({
  class: Entry,
  name: 'Entry',
  tableName: 'entry',
  properties: { id: p.string().primary(), account: () => p.manyToOne(Account).nullable() },
});

export const mail = defineJob()({ name: 'mail' });
export const declined = new Error('declined');
export const nothing = async () => {};
export const kinds = ['job.transactional()', 'a transactional step', 'a message'] as const;

const flow = defineWorkflow()({ name: 'flow', steps: ['step'] });

/** Whether the work has `committed`, would be tried again, or was `refused` permanently. */
export interface Ending {
  readonly ending: 'committed' | 'retried' | 'refused';
  readonly error?: unknown;
}

export function useBank(driver: Driver) {
  const hooks: EventSubscriber = {};
  const events = ['afterCreate', 'afterFlush', 'beforeTransactionCommit', 'afterTransactionCommit'] as const;
  const subscriber = Object.fromEntries(events.map(event => [event, (args: never) => hooks[event]?.(args)]));
  const host = useHost(driver, {
    entities: [accountSchema, entrySchema, orderSchema, ...jobEntities],
    subscribers: [subscriber],
    jobsOptions: { logger: new Log() },
  });
  const fork = () => host.orm.em.fork({ disableContextResolution: true });
  let calls = 0;

  beforeEach(async () => {
    events.forEach(event => delete hooks[event]);
    for (const table of ['entry', 'account']) await fork().execute(`delete from ${table}`);
    await fork().insert(Account, { id: 'a', balance: 100, failures: 0 });
  });

  async function run(kind: (typeof kinds)[number] | "a test's transaction", work: Work): Promise<Ending> {
    const id = `call-${++calls}`;
    const { jobs } = host;
    if (kind === 'a message') {
      const consumed = await jobs.unitOfWork.consume(aMessage({ id }), 'bank', async ({ em }) => void (await work(em)));
      const { outcome, error } = { error: undefined, ...consumed };
      return {
        ending: outcome === 'processed' ? 'committed' : outcome === 'dead_lettered' ? 'refused' : 'retried',
        error,
      };
    }

    let error: unknown;
    const inside = async (em: EntityManager) => void (await work(em));
    const handlers = [
      jobs.handler(flow, job =>
        (kind === 'a transactional step' ? job.transactionalStep('step', inside) : job.transactional(inside)).catch(
          (thrown: unknown) => Promise.reject((error = thrown)),
        ),
      ),
    ];
    await jobs.submit(flow.create({}, { id }));
    const executor = jobs.executor({ handlers });
    await (kind === "a test's transaction"
      ? fork().transactional(em => testJobs(jobs).drain({ em, handlers, throwErrors: false }))
      : executor.runUntilIdle());
    const { state } = (await jobs.get(id))!;
    await fork().execute('delete from durable_job where id = ?', [id]);

    return { ending: state === 'succeeded' ? 'committed' : state === 'failed' ? 'refused' : 'retried', error };
  }

  /** Applies decorators, outermost first, to a method of a service. */
  function method(work: Work, ...applied: MethodDecorator[]): () => Promise<unknown> {
    const service = { em: host.orm.em };
    const descriptor: PropertyDescriptor = { value: async () => await work(host.orm.em) };
    for (const decorator of applied.toReversed()) decorator(service, 'method', descriptor);

    return () => descriptor.value.call(service);
  }

  return {
    host,
    hooks,
    fork,
    run,
    method,
    account: () => fork().findOneOrFail(Account, 'a'),
    entries: () => idsIn(host.orm, 'entry'),
    jobs: () => idsIn(host.orm, 'durable_job'),
  };
}
