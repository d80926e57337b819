import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { Jobs, type ExecutorOptions } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { PostgresProxy } from '../outages/support/postgres-proxy.ts';
import { PgBouncer } from '../../poolers/support/pgbouncer.ts';
import { describeWith } from '../../support/describe-with.ts';
import {
  closeOrm,
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  openOrm,
  postgresUrl,
  type TestOrm,
} from '../../support/orm.ts';
import {
  clear,
  entities,
  entriesIn,
  everyEntry,
  importHandler,
  importJob,
  labelHandler,
  type Place,
} from './support/import-job.ts';
import { eventually } from './support/wait.ts';

const everyStep = ['in charge', 'in book', 'in page 1', 'in page 2', 'in page 3', 'in close'] as const;

if (drivers.includes('postgresql')) describe('on postgresql', defineTests);

function defineTests(): void {
  const endings: Array<() => Promise<void>> = [];
  let direct: TestOrm;
  let operator: Jobs;
  beforeAll(async () => {
    direct = await createOrm('postgresql', entities);
    operator = new Jobs({ orm: direct, logger: new Log() }) as Jobs;
  });
  beforeEach(() => clear(direct));
  afterEach(async () => {
    for (const end of endings.splice(0).reverse()) await end();
  });
  afterAll(() => dropOrm(direct));

  test.each(['in charge', 'in book', 'in page 2', 'in page 3'] as const)(
    'a step runs once although the reply to its commit is lost: %s',
    async faultyPlace => {
      const proxy = await startProxy();

      const steps = await runImport({ port: proxy.port }, place => place === faultyPlace && proxy.loseReply(1));

      expect(proxy.lost()).toBe(1);
      expect(steps).toEqual(everyStep);
      expect(await entriesIn(direct)).toEqual(everyEntry);
    },
  );

  test.each([1, 2, 3, 4])('a signal wakes a job that lost reply %i of its suspension', async nth => {
    const proxy = await startProxy();

    const steps = await runImport({ port: proxy.port }, place => place === 'before approval' && proxy.loseReply(nth));

    expect(proxy.lost()).toBe(1);
    expect(steps).toEqual(everyStep);
    expect(await entriesIn(direct)).toEqual(everyEntry);
  });

  describeWith('pgbouncer', PgBouncer.isInstalled)('behind PgBouncer in transaction mode', () => {
    test('steps, a batch and a signal write each row once', async () => {
      const bouncer = await PgBouncer.start(postgresUrl());
      endings.push(() => bouncer.stop());

      expect(await runImport({ clientUrl: bouncer.url }, () => {}, { concurrency: 4 })).toEqual(everyStep);

      expect(await entriesIn(direct)).toEqual(everyEntry);
      expect(await operator.get('import')).toMatchObject({ failureCount: 0, lastError: null });
    });
  });

  /** `loseReply(n)` cuts the connection instead of the nth reply from now that ends a transaction. It works once. */
  async function startProxy() {
    const proxy = await PostgresProxy.start();
    endings.push(() => proxy.stop());
    let [countdown, lost] = [Infinity, 0];
    proxy.losesCommitReply = () => --countdown === 0 && ++lost > 0;

    return {
      port: proxy.port,
      loseReply: (nth: number) => void (countdown === Infinity && (countdown = nth)),
      lost: () => lost,
    };
  }

  /** Runs an import, approves it once it has suspended, and returns the steps that ran. */
  async function runImport(
    route: object,
    at: (place: Place) => unknown,
    options: Partial<ExecutorOptions<never>> = {},
  ) {
    const orm = await openOrm('postgresql', entities, { dbName: dbNameOf(direct), ...route });
    const jobs = new Jobs({ orm, logger: new Log(), notifications: false }) as Jobs;
    const places: Place[] = [];
    const handlers = [importHandler(jobs, place => (places.push(place), at(place))), labelHandler(jobs)];
    // One slot and no timers, so that the handler's statements are the only ones while it runs.
    const quiet = {
      concurrency: 1,
      pollInterval: 50,
      lease: '3h',
      renewEvery: '1h',
      progressInterval: '1h',
      maintenanceInterval: '1h',
    } as const;
    const executor = jobs.executor({ ...quiet, ...options, handlers });
    endings.push(() => executor.stop().then(() => closeOrm(orm)));
    await executor.start();

    await jobs.submit(importJob.create({}, { id: 'import' }));
    await eventually(async () => places.includes('before approval') && (await isSuspended()));
    expect(await operator.signal(importJob, 'import', 'approved', 'ada')).toBe('sent');
    await eventually(async () => (await operator.get('import'))!.state === 'succeeded');

    return places.filter(place => place.startsWith('in '));
  }

  async function isSuspended(): Promise<boolean> {
    const { state, nextRunAt } = (await operator.get('import'))!;
    return state === 'queued' && nextRunAt!.getTime() > Date.now() + 60_000;
  }
}
