import { afterEach, expect, test } from '@jest/globals';
import { defineJob } from '../../../src/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { aClaim, anExecutor, aSubmission, ManualClock, someSubmissions } from '../../support/builders.ts';
import { createOrm, dbNameOf, drivers, dropOrm, mikroOrmMajor, openOrm, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { StatementLog } from './statement-log.ts';

const log = new StatementLog();
let orm: TestOrm;
let jobs: Jobs;

async function open(setting = 'default_transaction_isolation=read committed'): Promise<void> {
  const options = `-c ${setting.replace(' ', '\\ ')}`;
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
    // The first statement that could be prepared also checks for a pooler.
    await jobs.store.claim(aClaim({ limit: 10 }));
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

  test.each(['on', 'off'])('names in a claim stay text (standard_conforming_strings: %s)', async setting => {
    await open(`standard_conforming_strings=${setting}`);
    const names = [`it's; --`, `\\'; select 1; --`, 'a\\', '$1 $$ $&', '? ?? \\?', '"😀" /*'];

    for (const queue of names) {
      const definitions = names.map(name => ({ name, version: name }));
      // A name that resembles a pattern is accepted only if a job has it.
      await jobs.submit(aSubmission({ queue }));
      await jobs.queues.limit(queue, 3);
      // First from one lane, then from several, which are sent as JSON.
      for (const lanes of [definitions.filter(({ name }) => name === queue), definitions.slice(0, 2)]) {
        await jobs.submit(lanes.map(lane => aSubmission({ definition: defineJob()(lane), queue })));
        const { attempts } = await jobs.store.claim(aClaim({ definitions, limit: 10 }));

        expect(attempts).toMatchObject(lanes.map(lane => ({ ...lane, queue })));
      }
    }
  });

  test('a claim that fails after it has locked the queue leaves no transaction open', async () => {
    await open();
    await jobs.submit(someSubmissions(4, { queue: 'capped' }));
    const em = orm.em.fork();
    await em.execute(`alter table durable_job add constraint never_runs check (state <> 'running')`);

    await expect(jobs.store.claim(aClaim({ limit: 10 }))).rejects.toThrow('never_runs');

    const inTransaction = `select 1 from pg_stat_activity where datname = current_database() and state like 'idle in%'`;
    expect(await em.execute(inTransaction)).toEqual([]);
    await em.execute('alter table durable_job drop constraint never_runs');
    expect((await jobs.store.claim(aClaim({ limit: 10 }))).attempts).toHaveLength(3);
  });

  if (mikroOrmMajor === 7) {
    test('a claim through an application-supplied Kysely respects the limit', async () => {
      await open();
      await jobs.submit(someSubmissions(6, { queue: 'capped' }));
      const driverOptions = (orm.em as unknown as { getKysely(): object }).getKysely();
      const theirs = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(orm), driverOptions } as never);
      const { store } = new Jobs({ orm: theirs, clock: new ManualClock(), notifications: false });

      const claims = await Promise.all([1, 2, 3].map(() => store.claim(aClaim({ limit: 2 }))));

      expect(claims.flatMap(({ attempts }) => attempts)).toHaveLength(3);
    });
  }

  const startTwo = `update durable_job set state = 'running', attempt_token = id, executor_id = 'old', attempt_count = 1,
  started_at = 1 where priority = -1`;

  test.each([
    ['jobs that were started', 'read committed', startTwo, 1],
    ['jobs that were started', 'repeatable read', startTwo, 1],
    ['jobs that were started', 'serializable', startTwo, 1],
    ['a removed limit', 'read committed', 'update durable_job_queue set max_running = null', 6],
  ])('a claim sees %s while it waited for the queue row (default: %s)', async (_, isolation, change, count) => {
    await open(`default_transaction_isolation=${isolation}`);
    await jobs.submit([1, 2, 3, 4, 5, 6].map(n => aSubmission({ queue: 'capped', priority: n < 3 ? -1 : 0 })));
    const holder = await lockQueueRow();

    const claim = jobs.store.claim(aClaim({ limit: 10 }));
    await until(async () => (await waitingForLock()).length > 0);
    await holder.execute(change);
    await holder.commit();

    expect((await claim).attempts).toHaveLength(count);
  });

  test('a claim that waits for a queue row has not started the jobs of other queues', async () => {
    await open();
    await jobs.submit([aSubmission({ priority: 1 }), aSubmission({ queue: 'capped' })]);
    const holder = await lockQueueRow();

    const claim = jobs.store.claim(aClaim({ limit: 10 }));
    await until(async () => (await waitingForLock()).length > 0);
    const running = await holder.execute(`select id from durable_job where state = 'running'`);
    await holder.commit();

    expect((await claim).attempts).toHaveLength(2);
    expect(running).toEqual([]);
  });

  test('a claim that waits long for a queue row cannot be committed without its process', async () => {
    await open();
    await jobs.submit(someSubmissions(4, { queue: 'capped' }));
    const holder = await lockQueueRow();

    const claim = jobs.store.claim(aClaim({ limit: 10 }));
    await until(async () => (await waitingForLock()).some(({ query }) => !query.includes('set transaction')));
    await holder.commit();

    expect((await claim).attempts).toHaveLength(3);
  });
}

/** Like a claim of an earlier release, which locks the row without changing it. */
async function lockQueueRow(): Promise<TestOrm['em']> {
  const holder = orm.em.fork();
  await holder.begin();
  await holder.execute('select 1 from durable_job_queue for update');
  return holder;
}

function waitingForLock(): Promise<Array<{ query: string }>> {
  const waiting = `select query from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;
  return orm.em.fork().execute<Array<{ query: string }>>(waiting);
}
