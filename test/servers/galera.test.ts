import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { MikroORM } from '@mikro-orm/mariadb';
import { randomUUID } from 'node:crypto';
import { createConnection } from 'mysql2/promise';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { until } from '../support/until.ts';
import { startGalera } from './galera-cluster.ts';

const timeoutMs = 120_000;
const plain = defineJob()({ name: 'plain' });
/** One definition for each application, so that concurrent claims don't conflict by choosing the same job. */
const definitionsWith = (name: string, limit?: { concurrency: number } | { ordered: true }) =>
  [0, 1, 2].map(index =>
    defineJob<{ key: string }>()({
      name: `${name}${index}`,
      ...(limit && { limit: { key: ({ key }) => key, ...limit } }),
    }),
  );
const unlimited = definitionsWith('unlimited');
const keyed = definitionsWith('keyed', { concurrency: 1 });
const ordered = definitionsWith('ordered', { ordered: true });

let cluster: Awaited<ReturnType<typeof startGalera>>;
const cleanups: Array<() => Promise<unknown>> = [];

beforeAll(async () => {
  cluster = await startGalera(3);
  await until(async () => {
    const states = await Promise.all(cluster.urls.map(url => query(url, `show status like 'wsrep_ready'`)));
    return states.every(([row]) => row!.Value === 'ON');
  });
}, timeoutMs);
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}, timeoutMs);
afterAll(() => cluster?.stop());

async function query(url: string, sql: string): Promise<Array<Record<string, unknown>>> {
  const connection = await createConnection({ uri: url, multipleStatements: true });
  return (await connection.query(sql).finally(() => connection.end()))[0] as Array<Record<string, unknown>>;
}

/** Waits until every node has applied what was committed. */
async function replicated(): Promise<void> {
  await Promise.all(cluster.urls.map(url => query(url, 'set wsrep_sync_wait = 1; select count(*) from mysql.db')));
}

/** Three instances of an application on a new database, each connected to the node with that index. */
async function openApplications(nodes: readonly number[]) {
  const dbName = `t_${randomUUID().slice(0, 8)}`;
  await query(cluster.urls[0]!, `create database ${dbName}`);
  await replicated();
  const applications = [];
  for (const node of nodes) {
    const orm = await MikroORM.init({ clientUrl: cluster.urls[node]!, dbName, entities: [...jobEntities] });
    const log = new Log();
    cleanups.push(() => orm.close(true));
    applications.push({ orm, log, jobs: new Jobs({ orm, logger: log }) });
  }
  await applications[0]!.orm.schema.create();
  await replicated();

  return applications;
}

type Applications = Awaited<ReturnType<typeof openApplications>>;

/** Runs all jobs with an executor in each application. @returns the started ids, and the most jobs of a key that ran at once */
async function runAll(applications: Applications) {
  const started: string[] = [];
  const running = new Map<string, number>();
  let mostAtOnce = 0;
  const unfinished = async () => {
    const sql = `select id from durable_job where state <> 'succeeded' limit 1`;
    return (await applications[0]!.orm.em.fork().execute(sql)).length;
  };
  const work = async ({ id, payload }: { id: string; payload: unknown }) => {
    const { key = '' } = payload as { key?: string };
    started.push(id);
    running.set(key, (running.get(key) ?? 0) + 1);
    mostAtOnce = Math.max(mostAtOnce, running.get(key)!);
    await replicated();
    running.set(key, running.get(key)! - 1);
  };

  await replicated();
  await Promise.all(
    applications.map(async ({ jobs }, index) => {
      const handlers = [
        jobs.handler(plain, work),
        ...[unlimited, keyed, ordered].map(each => jobs.handler(each[index]!, work)),
      ];
      const executor = jobs.executor({ handlers, concurrency: 4, pollInterval: '10ms' });
      cleanups.push(() => executor.stop());
      await executor.start();
    }),
  );
  await until(async () => (await unfinished()) === 0);

  return { started, mostAtOnce };
}

const ids = (count: number) => Array.from({ length: count }, (_, index) => `job-${String(index).padStart(3, '0')}`);

describe.each([
  { writers: 'one node', nodes: [0, 0, 0], keepsLimits: true },
  { writers: 'all nodes', nodes: [0, 1, 2], keepsLimits: false },
])('with writers on $writers', ({ nodes, keepsLimits }) => {
  test(
    'each job runs once, and start() warns',
    async () => {
      const applications = await openApplications(nodes);
      await applications[0]!.jobs.submit(ids(200).map(id => plain.create({}, { id })));

      expect((await runAll(applications)).started.sort()).toEqual(ids(200));
      expect(applications[0]!.log.troubles).toContain('galera_cluster');
    },
    timeoutMs,
  );

  test(
    'concurrent transactions store one job for an id, and one for a unique key',
    async () => {
      const applications = await openApplications(nodes);
      const outcomes = [];
      for (const id of ids(20)) {
        for (const options of [{ id }, { dedupe: { key: id } }]) {
          const stage = ({ orm, jobs }: Applications[number]) =>
            orm.em.fork().transactional(em => jobs.stage(em, plain.create({}, options)));
          outcomes.push(...(await Promise.allSettled(applications.map(stage))));
        }
      }
      await replicated();

      const errors = outcomes.flatMap(each => (each.status === 'rejected' ? [each.reason as Error] : []));
      expect(errors.filter(error => errnoOf(error) !== 1213)).toEqual([]);
      for (const { orm } of applications) {
        expect(await orm.em.fork().execute('select id from durable_job')).toHaveLength(40);
      }
    },
    timeoutMs,
  );

  test(
    `a queue ${keepsLimits ? 'keeps' : 'exceeds'} its concurrency limit`,
    async () => {
      const applications = await openApplications(nodes);
      await applications[0]!.jobs.queues.limit('default', 1);
      await applications[0]!.jobs.submit(
        ids(45).map((id, index) => unlimited[index % 3]!.create({ key: 'k' }, { id })),
      );

      expect((await runAll(applications)).mostAtOnce === 1).toBe(keepsLimits);
    },
    timeoutMs,
  );

  test(
    `a key ${keepsLimits ? 'keeps' : 'exceeds'} its concurrency limit`,
    async () => {
      const applications = await openApplications(nodes);
      await applications[0]!.jobs.submit(ids(45).map((id, index) => keyed[index % 3]!.create({ key: 'k' }, { id })));

      expect((await runAll(applications)).mostAtOnce === 1).toBe(keepsLimits);
    },
    timeoutMs,
  );

  test(
    'a key keeps its order',
    async () => {
      const applications = await openApplications(nodes);
      await applications[0]!.jobs.submit(ids(30).map((id, index) => ordered[index % 3]!.create({ key: 'k' }, { id })));

      expect(await runAll(applications)).toEqual({ started: ids(30), mostAtOnce: 1 });
    },
    timeoutMs,
  );
});

function errnoOf(error: unknown): unknown {
  return error instanceof Error ? ((error as { errno?: unknown }).errno ?? errnoOf(error.cause)) : undefined;
}
