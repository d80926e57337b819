import { Migrator } from '@mikro-orm/migrations';
import { MikroORM } from '@mikro-orm/sqlite';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { jobMigrations } from '../../migrations/index.ts';
import { createDashboard, type DashboardAccess } from '../../src/dashboard/index.ts';
import { defineJob, jobEntities, Jobs, type Submission } from '../../src/index.ts';

export const note = defineJob<unknown>()({ name: 'note' });

/**
 * A dashboard for one test. No executor runs, so only the test changes the data.
 *
 * @param delay holds back a response, after its request has taken effect
 */
export async function openEmptySite(
  test: TestContext,
  access: Partial<DashboardAccess> = {},
  delay?: (request: http.IncomingMessage) => Promise<void>,
): Promise<{ address: string; jobs: Jobs; orm: MikroORM }> {
  const orm = await MikroORM.init({
    dbName: ':memory:',
    entities: jobEntities,
    extensions: [Migrator],
    migrations: { migrationsList: [...jobMigrations], snapshot: false, silent: true },
  });
  await orm.migrator.up();
  await orm.em.fork().execute(`
    insert into durable_executor (id, name, host, state, started_at) values ('by-hand', 'test', 'alpha', 'active', 1)
  `);
  const jobs = new Jobs({ orm });

  const dashboard = createDashboard({ jobs, definitions: [note] });
  const server = http.createServer((request, response) => {
    if (delay !== undefined) {
      const end = response.end.bind(response);
      response.end = (body?: unknown) => (void delay(request).then(() => end(body)), response);
    }
    void dashboard.node(request, response, {
      actor: 'ann',
      may: 'act',
      maySignal: true,
      mayRunAgain: true,
      scopes: 'all',
      ...access,
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  test.after(async () => {
    server.close().closeAllConnections();
    await orm.close();
  });

  return { address: `http://127.0.0.1:${(server.address() as AddressInfo).port}/admin/jobs`, jobs, orm };
}

export async function start(jobs: Jobs, submission: Submission) {
  await jobs.submit(submission);
  return (await jobs.store.tryStart(submission, 'by-hand'))!;
}

export async function fail(jobs: Jobs, submission: Submission, error: string): Promise<void> {
  const attempt = await start(jobs, submission);
  await jobs.store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'permanent_error', error }]);
}
