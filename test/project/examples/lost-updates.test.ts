import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { EntitySchema, LockMode } from '@mikro-orm/core';
import * as library from '../../../src/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

type Em = TestOrm['em'];
type Sample = { definition: library.JobDefinition<unknown, unknown>; handler: library.RegisteredHandler<Em> };

const Account = new EntitySchema<{ id: string; balance: number }>({
  name: 'Account',
  properties: { id: { type: 'string', primary: true }, balance: { type: 'integer' } },
});
const Order = new EntitySchema<{ id: string; status: string }>({
  name: 'Order',
  tableName: 'orders',
  properties: { id: { type: 'string', primary: true }, status: { type: 'string' } },
});
const Payment = new EntitySchema<{ orderId: string; chargeId: string }>({
  name: 'Payment',
  properties: { orderId: { type: 'string', primary: true }, chargeId: { type: 'string' } },
});

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: library.Jobs<Em>;

  beforeEach(async () => {
    orm = await createOrm(driver, [...library.jobEntities, Account, Order, Payment]);
    jobs = new library.Jobs({ orm, logger: new Log() });
  });
  afterEach(() => dropOrm(orm));

  function load(page: string, name: string): Promise<Sample> {
    const code = sampleWith(page, `const ${name} =`).replace('jobs.handler(', 'const handler = $&');
    return runSample(code, { ...library, jobs, LockMode, Account, Order, Payment }, `{ definition: ${name}, handler }`);
  }

  const run = ({ handler }: Sample, middleware: Array<library.JobMiddleware<Em>> = []) =>
    jobs.executor({ handlers: [handler], concurrency: 8, middleware }).runUntilIdle();

  const loadAccount: library.JobMiddleware<Em> = async (job, next) => {
    await job.em.findOneOrFail(Account, 'a');
    return next();
  };

  test.each([
    ['', []],
    [', also if each has loaded the account before', [loadAccount]],
  ])('the balance of docs/handlers.md keeps the updates of 100 concurrent jobs%s', async (_, middleware) => {
    const sample = await load('docs/handlers.md', 'credit');
    await orm.em.fork().insert(Account, { id: 'a', balance: 0 });
    await jobs.submit(Array.from({ length: 100 }, () => sample.definition.create({ accountId: 'a', cents: 1 })));

    expect(await run(sample, middleware)).toMatchObject({ succeeded: 100, failed: 0 });
    expect(await orm.em.fork().findOneOrFail(Account, 'a')).toMatchObject({ balance: 100 });
  });

  /** Commits a write while the job waits for its lock. SQLite has one writer, so there it commits first. */
  async function runDuring(sample: Sample, payload: unknown, write: (em: Em) => Promise<unknown>): Promise<void> {
    await jobs.submit(sample.definition.create(payload));
    const em = orm.em.fork();
    await em.begin();
    await write(em);
    const running = driver === 'sqlite' ? undefined : run(sample);
    if (running) await until(isWaitingForLock);
    await em.commit();

    expect(await (running ?? run(sample))).toMatchObject({ succeeded: 1 });
  }

  async function isWaitingForLock(): Promise<boolean> {
    const waiting =
      driver === 'postgresql'
        ? `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
        : `select 1 from information_schema.processlist
           where db = database() and info regexp '^(update|select .* from) .(orders|payment).' and time >= 1`;

    return (await orm.em.fork().execute(waiting)).length > 0;
  }

  test('the withdrawal of docs/steps.md leaves an order that is paid after its check', async () => {
    await orm.em.fork().insert(Order, { id: '1', status: 'open' });

    await runDuring(await load('docs/steps.md', 'withdraw'), { orderId: '1' }, em =>
      em.nativeUpdate(Order, '1', { status: 'paid' }),
    );

    expect(await orm.em.fork().findOneOrFail(Order, '1')).toMatchObject({ status: 'paid' });
  });

  test('the backfill of docs/steps.md keeps a concurrent update', async () => {
    await orm.em.fork().insert(Payment, { orderId: '1', chargeId: ' old ' });

    await runDuring(await load('docs/steps.md', 'trimIds'), null, em =>
      em.nativeUpdate(Payment, { orderId: '1' }, { chargeId: ' new ' }),
    );

    expect(await orm.em.fork().findOneOrFail(Payment, { orderId: '1' })).toMatchObject({ chargeId: 'new' });
  });
});
