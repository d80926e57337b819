import { expect, test } from '@jest/globals';
import { registerHandler, type RegisteredHandler } from '../../../src/core/attempts/handler.ts';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { defineJob } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { forEachStore } from './every-store.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const id = 'declared:books';
const own = { every: '1h', job: defineJob<object>()({ name: 'own' }).create({}) } as const;

/** A handler as `@HandleJob` creates it. */
function handler(name: string, schedule?: object, version = '1'): RegisteredHandler<never> {
  const definition = defineJob<object>()({ name, version });
  const plain = registerHandler(definition, () => {});

  return withSchedule(plain, schedule && declaredSchedule(definition, {}, schedule, 0));
}

const hourly = handler('books', { every: '1h' });
const daily = handler('books', { cron: '@daily' }, '2');
const unscheduled = handler('books');
/** Written after `books` by an executor that declares both, so it shows when that executor had its chance to write. */
const witness = handler('witness', { cron: '@yearly' });

forEachStore(app => {
  const stored = () => app.jobs.recurring.get(id);
  const versionsOf = async (recurringId: string) => {
    return (await app.jobs.admin.list({ recurringId })).jobs.map(({ version }) => version);
  };

  async function drain(...handlers: Array<RegisteredHandler<never>>): Promise<void> {
    const kit = testJobs(app.jobs);
    await kit.drain({ handlers }).finally(() => kit.clock.restore());
  }

  /** Waits until the executor that declares `witness` has begun and ended a maintenance turn's writes. */
  async function witnessed(): Promise<void> {
    for (let removed = 0; removed < 3; removed++) {
      await until(() => app.jobs.recurring.remove('declared:witness'));
    }
  }

  test('a deployment replaces a declared schedule while the old release runs, and a rollback restores it', async () => {
    await app.start(hourly, witness);
    await until(async () => (await stored())?.every === '1h');

    const deployed = await app.start(daily);
    // A write that the old release began before that start may still land.
    await witnessed();
    await until(async () => (await stored())?.version === '2');
    await witnessed();
    expect(await stored()).toMatchObject({ cron: '0 0 * * *', version: '2', isDeclared: true });
    app.clock.advance(dayMs);
    await until(async () => (await versionsOf(id)).length > 0);

    await deployed.stop();
    await until(async () => (await stored())?.version === '1');
    app.clock.advance(hourMs);
    await until(async () => (await versionsOf(id)).length > 1);
    expect(await versionsOf(id)).toEqual(['1', '2']);
  });

  test('replicas fire each occurrence of a declared schedule once, and list it in their rows', async () => {
    await app.start(hourly);
    await app.start(hourly, witness);
    await witnessed();

    app.clock.advance(hourMs);
    await until(async () => (await versionsOf(id)).length > 0);
    await witnessed();

    expect(await versionsOf(id)).toHaveLength(1);
    const listed = (await app.jobs.admin.executors()).map(({ schedules }) => schedules!.join());
    expect(listed.sort()).toEqual([id, `${id},declared:witness`]);
  });

  test('a schedule that was due between two releases creates a job of the new version', async () => {
    await drain(hourly);
    app.clock.advance(hourMs);

    await app.start(handler('books', { every: '1h' }, '2'));

    await until(async () => (await versionsOf(id)).length > 0);
    expect(await versionsOf(id)).toEqual(['2']);
  });

  test('an occurrence that is due when a deployment changes the schedule fires if the new one has it too', async () => {
    await drain(hourly, handler('moved', { every: '1h' }));
    app.clock.advance(hourMs + 10_000);

    await drain(handler('books', { cron: '0 1,13 * * *' }, '2'), handler('moved', { cron: '0 2 * * *' }, '2'));

    expect([await versionsOf(id), await versionsOf('declared:moved')]).toEqual([['2'], []]);
  });

  test("a changed schedule doesn't repeat an occurrence that a clock running ahead has fired", async () => {
    await drain(hourly);
    app.clock.advance(hourMs);
    await drain(hourly);
    const changed = handler('books', { cron: '0 1,13 * * *' }, '2');

    app.clock.advance(-2000);
    await drain(changed);
    app.clock.advance(2000);
    await drain(changed);

    expect(await versionsOf(id)).toEqual(['1']);
  });

  test('only an executor that declares a schedule fires it', async () => {
    await drain(hourly);
    await app.jobs.recurring.upsert('own', own);
    app.clock.advance(hourMs);

    await app.start(unscheduled, witness);
    await until(async () => (await versionsOf('own')).length > 0);
    await witnessed();
    expect(await versionsOf(id)).toEqual([]);

    await app.start(hourly);
    await until(async () => (await versionsOf(id)).length > 0);
  });

  test('schedules that nobody declares hide no other, from the scheduler or from health()', async () => {
    await drain(...Array.from({ length: 105 }, (_, index) => handler(`old-${index}`, { every: '30m' })));
    await app.jobs.recurring.upsert('own', own);
    app.clock.advance(hourMs + 120_000);
    const overdue = async () => (await app.jobs.admin.overview()).problems.filter(p => p.code === 'recurring_overdue');
    expect(await overdue()).toMatchObject([{ id: 'own' }]);

    await drain(unscheduled);

    expect((await app.jobs.admin.list()).jobs.map(({ recurringId }) => recurringId)).toEqual(['own']);
    expect(await overdue()).toEqual([]);
  });

  test('a declared schedule is reported as overdue if an active executor declares it', async () => {
    await drain(hourly);
    app.clock.advance(hourMs + 120_000);
    await app.jobs.store.register({
      id: 'hung',
      name: 'hung',
      host: 'a',
      leaseUntil: null,
      metadata: { schedules: [id] },
    });

    expect((await app.jobs.admin.overview()).problems).toContainEqual(
      expect.objectContaining({ code: 'recurring_overdue', id }),
    );
  });

  test('a pause lasts through a deployment, and a removal only until the next write', async () => {
    await drain(hourly);
    await app.jobs.recurring.pause(id);
    await drain(daily);
    expect(await stored()).toMatchObject({ version: '2', isPaused: true });

    await app.jobs.recurring.remove(id);
    await drain(daily);
    expect(await stored()).toMatchObject({ version: '2', isPaused: false });
  });

  test('a declared schedule is pruned when it is unpaused and 30 days overdue', async () => {
    await drain(handler('paused', { every: '1h' }), handler('recent', { every: '2h' }), hourly);
    await app.jobs.recurring.pause('declared:paused');
    app.clock.advance(30 * dayMs + hourMs);

    await app.start(witness);
    await until(async () => (await stored()) === null);
    await witnessed();

    const ids = (await app.jobs.recurring.list()).map(job => job.id);
    expect(ids).toEqual(expect.arrayContaining(['declared:paused', 'declared:recent']));
  });

  test('runUntilIdle writes and fires its declared schedules, and prunes abandoned ones', async () => {
    const run = () => app.jobs.executor({ handlers: [hourly] as never, concurrency: 1 }).runUntilIdle();
    await drain(handler('removed', { every: '1h' }));
    expect(await run()).toMatchObject({ succeeded: 0 });
    app.clock.advance(31 * dayMs);

    expect(await run()).toMatchObject({ succeeded: 1 });
    expect(await app.jobs.recurring.list()).toMatchObject([{ id }]);
  });

  test('replaceAll keeps a declared schedule, and neither it nor upsert overwrites one', async () => {
    const { recurring } = app.jobs;
    await drain(hourly);
    await recurring.upsert('declared:own', own);

    expect(await recurring.replaceAll({})).toEqual(['declared:own']);
    await expect(recurring.upsert(id, own)).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'id' });
    await expect(recurring.replaceAll({ [id]: own })).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'id' });
    expect(await recurring.list()).toMatchObject([{ id, name: 'books' }]);
  });

  test("an application's own schedule whose id starts with `declared:` fires, and is managed like any other", async () => {
    const { recurring } = app.jobs;
    await recurring.upsert(id, { ...own, every: '2h' });
    await recurring.upsert(id, own);
    app.clock.advance(40 * dayMs);

    await drain(unscheduled);

    expect(await versionsOf(id)).toHaveLength(1);
    expect(await stored()).not.toHaveProperty('isDeclared');
    expect([await recurring.pause(id), await recurring.resume(id), await recurring.remove(id)]).toEqual([
      true,
      true,
      true,
    ]);
  });

  test("a decorator leaves an application's schedule with its id alone, until that is removed", async () => {
    await app.jobs.recurring.upsert(id, own);

    await app.start(daily, witness);
    await witnessed();
    expect(await stored()).toMatchObject({ name: 'own' });
    expect(app.log.of('schedule_id_taken')).toMatchObject([{ id, level: 'warn' }]);

    await app.jobs.recurring.remove(id);
    await until(async () => (await stored())?.name === 'books');
  });

  test('names that are no valid ids get distinct schedules that can be managed', async () => {
    const names = ['send mail', 'send_mail', 'send\u00a0mail', `${'x'.repeat(254)}a`, `${'x'.repeat(254)}b`];
    await drain(...names.map(name => handler(name, { every: '1h' })));

    const listed = await app.jobs.recurring.list();
    expect(listed.map(({ name }) => name).sort()).toEqual([...names].sort());
    for (const { id } of listed) expect(await app.jobs.recurring.pause(id)).toBe(true);
  });
});

forEachDriver(driver => {
  const statements: string[] = [];
  const on = useJobs(driver, { debug: ['query'], colors: false, logger: text => void statements.push(text) });

  test('checking many unchanged declared schedules takes as many statements as checking one', async () => {
    const statementsFor = async (count: number) => {
      const handlers = Array.from({ length: count }, (_, index) => handler(`books-${index}`, { every: '1h' }));
      const run = () => on.jobs.executor({ handlers: handlers as never, concurrency: 1 }).runUntilIdle();
      await run();
      statements.length = 0;
      await run();

      return statements.filter(text => text.includes('durable_recurring_job')).length;
    };

    expect(await statementsFor(20)).toBe(await statementsFor(1));
  });
});
