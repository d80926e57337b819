import { afterEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import {
  defineJob,
  defineWorkflow,
  jobEntities,
  Jobs,
  SchemaMissingError,
  SnoozeError,
  type JobOf,
} from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { createUser } from '../../support/mysql.ts';
import { closeOrm, dbNameOf, isMysql, openOrm, postgresUrl } from '../../support/orm.ts';
import { aDay } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

const undo = defineJob<null>()({ name: 'undo' });
const plain = defineJob<null>()({ name: 'plain' });
const book = defineWorkflow<null>()({ name: 'book', steps: [], signals: { accepted: true }, onCancel: undo });
const someColumns = { durable_job_step: 'select (job_id, name, state)' };

type Cancel = (jobs: Jobs<Em>, em: Em) => Promise<unknown>;

const cancels: Array<[string, Cancel]> = [
  ['cancel()', jobs => jobs.cancel('j')],
  ['cancel() in a transaction', (jobs, em) => em.transactional(within => jobs.in(within).cancel('j'))],
  ['cancelWorkflow()', jobs => jobs.cancelWorkflow('j')],
  ['cancelAll()', jobs => jobs.admin.cancelAll({}, { limit: 'all' })],
];

async function wait(job: JobOf<typeof book, Em>): Promise<void> {
  await job.waitForSignal('accepted', aDay);
}

forEachDatabase(
  world => {
    const driver = world.driver!;
    const execute = (text: string) => world.orm.em.fork().execute(text);
    const cancelJobs = async () => (await world.jobs.admin.list({ names: ['undo'] })).jobs;
    const cleanups: Array<() => Promise<unknown>> = [];

    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });

    /** Connects as a role that has these privileges, none for null, and all on the other tables. */
    async function asRole(limited: Record<string, string | null>, options: object = {}) {
      const dbName = dbNameOf(world.orm);
      const grants = jobEntities.flatMap(({ meta: { tableName } }) => {
        const { [tableName]: privileges = 'select, insert, update, delete' } = limited;
        return privileges === null ? [] : [`${privileges} on ${isMysql(driver) ? `${dbName}.` : ''}${tableName}`];
      });
      const user = isMysql(driver) ? await createUser(driver, grants) : await createRole(grants);
      const orm = await openOrm(driver, jobEntities, { dbName, ...user.options, ...options } as never);
      cleanups.push(user.drop, () => closeOrm(orm));

      const log = new Log();
      return { jobs: new Jobs({ orm, clock: world.clock, logger: log, notifications: false }), em: orm.em.fork(), log };
    }

    async function createRole(grants: readonly string[]) {
      const role = `operator_${randomUUID().slice(0, 8)}`;
      await execute(
        [`create role ${role} login password 'secret'`, ...grants.map(g => `grant ${g} to ${role}`)].join(';'),
      );
      const url = Object.assign(new URL(postgresUrl()), { username: role, password: 'secret' });

      return { options: { clientUrl: url.href }, drop: () => execute(`drop owned by ${role}; drop role ${role}`) };
    }

    async function aSnoozedJob(id = 'j'): Promise<void> {
      await world.jobs.submit(plain.create(null, { id }));
      await world.drain(world.jobs.handler(plain, () => Promise.reject(new SnoozeError('1d'))));
    }

    async function aWaitingBooking(id = 'j'): Promise<void> {
      await world.jobs.submit(book.create(null, { id }));
      await world.drain(world.jobs.handler(book, wait));
    }

    describe.each([
      ['only some columns of steps', someColumns, SchemaMissingError],
      ['no steps', { durable_job_step: null }, SchemaMissingError],
      ["steps, but can't write them,", { durable_job_step: 'select' }, /denied/],
    ])('a role that may read %s', (_, limited, error) => {
      test.each(cancels)('is refused %s of a workflow, and changes nothing', async (_, cancel) => {
        await aWaitingBooking();
        const { jobs, em } = await asRole(limited);

        await expect(cancel(jobs, em)).rejects.toThrow(error);

        expect([await world.stateOf('j'), await cancelJobs()]).toEqual(['queued', []]);
      });
    });

    describe("a role that can't read steps", () => {
      test("cancels a job that hasn't begun, and explains and retries one that has", async () => {
        await aSnoozedJob();
        await world.jobs.cancel('j');
        await world.jobs.submit(plain.create(null, { id: 'k' }));
        const { jobs, log } = await asRole({ ...someColumns, durable_job_attempt: 'select (job_id)' });

        expect(await jobs.whyWaiting('j')).toMatchObject({ reason: 'not_waiting' });
        expect([await jobs.retry('j'), await jobs.cancel('k'), log.troubles]).toEqual(['queued', 'cancelled', []]);
      });

      test("enqueues the cancel job when it recovers a stopped executor's workflow", async () => {
        await aWaitingBooking();
        await world.jobs.runNow('j');
        const { store } = world.jobs;
        const metadata = { ...definitionsMetadata([book]), queues: null, concurrency: 1 };
        await store.register({ id: 'dead', name: 'dead', host: 'h', leaseUntil: null, metadata });
        const attempt = await store.tryStart({ scope: '', id: 'j' }, 'dead');
        await store.retire('dead');
        const { jobs } = await asRole({ durable_job_step: null });

        expect(await jobs.cancel('j')).toBe('requested');
        await jobs.store.recover([attempt!], { requeue: 'declared', reason: 'lease_lapsed' });

        expect([await world.stateOf('j'), (await cancelJobs()).length]).toEqual(['cancelled', 1]);
      });
    });

    if (!isMysql(driver)) return;

    test('without a side connection, a role that may read only some columns of attempts enqueues the cancel job', async () => {
      await aWaitingBooking();
      const { jobs, em } = await asRole({ durable_job_attempt: 'select (job_id)' }, { driverOptions: () => ({}) });

      await em.transactional(within => jobs.in(within).cancel('j'));

      expect(await cancelJobs()).toHaveLength(1);
    });
  },
  {},
  [],
  driver => driver !== 'sqlite',
);
