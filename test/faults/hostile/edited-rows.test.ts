import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { World } from '../../executor/support/world.ts';
import { ManualClock } from '../../executor/support/manual-clock.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

const mail = defineJob<object>()({ name: 'mail' });

/** Values that a manual SQL edit might put in a column. */
const mistakes = [
  ['metadata', '{"tenant": "acme"'],
  ['metadata', 'null'],
  ['metadata', '["acme"]'],
  ['metadata', '{"tenant": 7}'],
  ['retry_policy', 'never'],
  ['retry_policy', '"5m"'],
  ['retry_policy', '{}'],
  ['retry_policy', '{"baseMs": 1, "factor": "two", "capMs": 1, "jitter": 0}'],
] as const;

forEachDriver(driver => {
  const clock = new ManualClock();
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock })));
  afterEach(() => world.close());

  const edit = (table: string, column: string, text: string | null, id: string) =>
    world.orm.em.getConnection().execute(`update ${table} set ${column} = ? where id = ?`, [text, id]);

  test('a job with a corrupted row is set aside, reported and repaired; the others run', async () => {
    const ids = mistakes.map((_, index) => `edited-${index}`);
    await world.jobs.submit(ids.map(id => mail.create({}, { id, priority: 1 })));
    await world.jobs.submit(mail.create({}, { id: 'other' }));
    for (const [index, [column, text]] of mistakes.entries()) await edit('durable_job', column, text, ids[index]!);

    expect((await world.jobs.admin.list()).jobs).toHaveLength(ids.length + 1);
    const ran: string[] = [];
    const throws = world.jobs.handler(mail, ({ id }) => {
      ran.push(id);
      if (ran.length === 1) throw new Error('the first one, so that its policy is needed');
    });
    await world.executor([throws]).start();
    await until(async () => (await world.job('other')).failureCount === 1);
    await until(async () => (await world.jobs.admin.counts({ states: ['failed'] })).total === ids.length);
    await until(() => ids.every(id => world.log.of('attempt_settled').some(entry => entry.id === id)));

    expect(ran).toEqual(['other']);
    for (const [index, [column]] of mistakes.entries()) {
      expect(await world.job(ids[index]!)).toMatchObject({
        failureReason: 'payload_invalid',
        lastError: expect.stringContaining(`The stored ${column} could not be read.`),
      });
      await edit('durable_job', column, null, ids[index]!);
    }

    await world.jobs.deadLetters.resurrect({}, { limit: 'all' });
    await until(async () => (await world.jobs.admin.counts({ states: ['succeeded'] })).total === ids.length);
  });

  test('a recurring job with a corrupted row is reported and repaired; the others fire', async () => {
    const minutely = { cron: '* * * * *', job: mail.create({}) };
    await world.jobs.recurring.replaceAll({ a: minutely, b: minutely, other: minutely });
    await edit('durable_recurring_job', 'metadata', '{', 'a');
    await edit('durable_recurring_job', 'retry_policy', '"5m"', 'b');
    const lastOf = async (id: string) => (await world.jobs.recurring.get(id))!.lastFireAt;

    clock.advance(60_000);
    await world.executor([world.jobs.handler(mail, () => {})]).start();
    await until(async () => (await lastOf('other')) !== null);

    expect([await lastOf('a'), await lastOf('b')]).toEqual([null, null]);
    expect(world.log.of('schedule_broken').map(({ id }) => id)).toEqual(['a', 'b']);
    await expect(world.jobs.recurring.runNow('a')).rejects.toMatchObject({ code: 'PAYLOAD_INVALID' });

    await world.jobs.recurring.upsert('a', minutely);
    await until(async () => (await lastOf('a')) !== null);
  });
});
