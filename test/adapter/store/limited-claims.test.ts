import { afterEach, expect, test } from '@jest/globals';
import { Jobs } from '../../../src/jobs.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { aClaim, anExecutor, aSubmission, ManualClock, someSubmissions } from '../../support/builders.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { StatementLog } from './statement-log.ts';

const log = new StatementLog();
let orm: TestOrm;
let jobs: Jobs;

async function open(isolation = 'read committed'): Promise<void> {
  const options = `-c default_transaction_isolation=${isolation.replace(' ', '\\ ')}`;
  const driverOptions = process.env.MIKRO_ORM_MAJOR === '6' ? { connection: { options } } : { options };
  const onQuery = (sql: string) => `/* traced */ ${sql}`;
  orm = await createOrm('postgresql', jobEntities, { ...log.options, driverOptions, onQuery } as never);
  jobs = new Jobs({ orm, clock: new ManualClock(), notifications: false });
  await jobs.store.register(anExecutor({ id: 'executor-1', leaseUntil: null }));
  await jobs.queues.limit('capped', 3);
}

if (drivers.includes('postgresql')) {
  afterEach(() => dropOrm(orm));

  test('a claim under a concurrency limit takes one round trip after the poll query', async () => {
    await open();
    await jobs.submit([1, 2, 3, 4].map(priority => aSubmission({ queue: 'capped', priority })));
    let priorities: number[] = [];

    const statements = await log.of(async () => {
      priorities = (await jobs.store.claim(aClaim({ limit: 10 }))).attempts.map(({ priority }) => priority);
    });

    expect(priorities).toEqual([4, 3, 2]);
    expect(statements).toEqual([expect.anything(), expect.stringMatching(/^\/\* traced \*\/ set transaction/)]);
  });

  test('a claim from many queues with concurrency limits uses one transaction, with an idle timeout', async () => {
    await open();
    const queues = Array.from({ length: 7 }, (_, index) => `queue-${index}`);
    for (const queue of queues) {
      await jobs.queues.limit(queue, 1);
      await jobs.submit(someSubmissions(2, { queue }));
    }
    let claimed: string[] = [];

    const statements = await log.of(async () => {
      claimed = (await jobs.store.claim(aClaim({ limit: 20 }))).attempts.map(({ queue }) => queue);
    });

    expect(claimed.sort()).toEqual(queues);
    expect(statements.filter(text => text.includes('idle_in_transaction_session_timeout'))).toHaveLength(1);
  });

  test('after a full claim, the next one skips the poll query and still respects the limit', async () => {
    await open();
    await jobs.submit(someSubmissions(6, { queue: 'capped' }));
    await jobs.store.claim(aClaim({ limit: 2 }));
    let count = 0;

    const statements = await log.of(async () => {
      count = (await jobs.store.claim(aClaim({ limit: 2 }))).attempts.length;
    });

    expect([count, statements.length]).toEqual([1, 1]);
    expect(await jobs.store.claim(aClaim({ limit: 2 }))).toMatchObject({ attempts: [], isHeldBack: true });
  });

  test('urgent jobs that a limit held back come first again once capacity is free', async () => {
    await open();
    await jobs.submit([...someSubmissions(4, { queue: 'capped', priority: 1 }), ...someSubmissions(4)]);
    const { attempts } = await jobs.store.claim(aClaim({ limit: 4 }));
    await jobs.store.release(attempts.slice(0, 1));

    expect((await jobs.store.claim(aClaim({ limit: 1 }))).attempts).toMatchObject([{ queue: 'capped' }]);
  });

  const startTwo = `update durable_job set state = 'running', attempt_token = id, executor_id = 'old', attempt_count = 1,
  started_at = 1 where priority = -1`;

  test.each([
    ['jobs that were started', 'read committed', startTwo, 1],
    ['jobs that were started', 'repeatable read', startTwo, 1],
    ['a removed limit', 'read committed', 'update durable_job_queue set max_running = null', 6],
  ])('a claim sees %s while it waited for the queue row (default: %s)', async (_, isolation, change, count) => {
    await open(isolation);
    await jobs.submit([1, 2, 3, 4, 5, 6].map(n => aSubmission({ queue: 'capped', priority: n < 3 ? -1 : 0 })));
    // Like a claim of an earlier release, which locks the row without changing it.
    const holder = orm.em.fork();
    await holder.begin();
    await holder.execute('select 1 from durable_job_queue for update');

    const claim = jobs.store.claim(aClaim({ limit: 10 }));
    await until(isWaitingForLock);
    await holder.execute(change);
    await holder.commit();

    expect((await claim).attempts).toHaveLength(count);
  });
}

async function isWaitingForLock(): Promise<boolean> {
  const waiting = `select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;
  return (await orm.em.fork().execute(waiting)).length > 0;
}
