import { afterEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { defineJob, defineWorkflow, jobEntities, Jobs, SnoozeError, type JobOf } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { createUser } from '../../support/mysql.ts';
import { closeOrm, dbNameOf, isMysql, openOrm, postgresUrl } from '../../support/orm.ts';
import { aDay } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

const undo = defineJob<null>()({ name: 'undo' });
const plain = defineJob<null>()({ name: 'plain' });
const book = defineWorkflow<null>()({ name: 'book', steps: [], signals: { accepted: true }, onCancel: undo });
const owner = defineWorkflow<null>()({ name: 'owner', steps: ['stage', 'members'] });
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

    describe('a role that may read only some columns of steps', () => {
      test.each(cancels)('gets the cancel job of %s from an active executor', async (_, cancel) => {
        await aWaitingBooking();
        await world.start([world.jobs.handler(book, wait)]);
        const { jobs, em, log } = await asRole(someColumns);

        await cancel(jobs, em);

        expect(await world.stateOf('j')).toBe('cancelled');
        expect(await cancelJobs()).toHaveLength(1);
        expect(log.troubles).toEqual([]);
      });

      test('explains, cancels and retries a job that has had an attempt', async () => {
        await aSnoozedJob();
        const { jobs } = await asRole({ ...someColumns, durable_job_attempt: 'select (job_id)' });

        expect(await jobs.whyWaiting('j')).toMatchObject({ reason: 'due_later' });
        expect(await jobs.cancel('j')).toBe('cancelled');
        expect(await jobs.whyWaiting('j')).toMatchObject({ reason: 'not_waiting' });
        expect(await jobs.retry('j')).toBe('queued');
      });
    });

    test.each([
      ['some columns of steps', someColumns, false],
      ['no steps', { durable_job_step: null }, false],
      ['some columns of steps and executors', { ...someColumns, durable_executor: 'select (id, state)' }, true],
    ])('a role that reads %s warns once if it sees no executor for the job', async (_, limited, hasExecutor) => {
      await aWaitingBooking('j');
      await aWaitingBooking('k');
      await world.start([hasExecutor ? world.jobs.handler(book, wait) : world.jobs.handler(plain, () => {})]);
      const { jobs, log } = await asRole(limited);

      expect([await jobs.cancel('j'), await jobs.cancel('k')]).toEqual(['cancelled', 'cancelled']);
      expect(log.of('on_cancel_unreadable')).toMatchObject([{ level: 'warn', id: 'j', name: 'book' }]);
    });

    describe('a role that may read steps but not write them', () => {
      const readOnly = { durable_job_step: 'select' };

      test('cancels a workflow without `onCancel`, and its members', async () => {
        await world.jobs.submit(owner.create(null, { id: 'j' }));
        await world.drain(
          world.jobs.handler(owner, async job => {
            await job.transactionalStep('stage', em => job.stageBatch(em, 'members', [plain.create(null)]));
            await job.waitForBatch('members', aDay);
          }),
        );
        const { jobs, log } = await asRole(readOnly);

        expect(await jobs.cancelWorkflow('j')).toEqual({ job: 'cancelled', descendants: 1 });
        expect(log.troubles).toEqual([]);
      });

      test.each(cancels)('is refused %s of a workflow with `onCancel`, and changes nothing', async (_, cancel) => {
        await aWaitingBooking();
        const { jobs, em } = await asRole(readOnly);

        await expect(cancel(jobs, em)).rejects.toThrow(/denied/);

        expect(await world.stateOf('j')).toBe('queued');
        expect(await cancelJobs()).toEqual([]);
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
