import { beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob, type Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { aClaim, anExecutor, aSubmission, ManualClock, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const remind = defineJob<null>()({ name: 'remind', retry: { lifetime: '10h' } });
const hour = 3_600_000;
/** Hours after the start of the manual clock. */
const at = (hours: number) => new Date(Date.UTC(2030, 0, 1) + hours * hour);

function defineShared(on: { readonly jobs: Jobs | MemoryJobs; readonly clock: ManualClock }): void {
  const details = (id: string) => on.jobs.get(id, { payload: true });

  test.each([1, 50])('a delayed job moves to hour %d with its lifetime, and keeps its identity and key', async to => {
    const job = remind.create(null, { id: 'a', notBefore: at(5), dedupe: { key: 'k' } });
    await on.jobs.submit(job);

    expect(await on.jobs.reschedule('a', at(to))).toBe('rescheduled');

    expect(await details('a')).toMatchObject({ nextRunAt: at(to), retryUntil: at(to + 10), notBefore: at(5) });
    expect(await on.jobs.submit(job)).toMatchObject({ created: false, job: { nextRunAt: at(to) } });
    expect(await on.jobs.submit(remind.create(null, { dedupe: { key: 'k' } }))).toMatchObject({ job: { id: 'a' } });
  });

  test('a job starts at its new time, and not before', async () => {
    await on.jobs.submit(remind.create(null, { id: 'a' }));
    await on.jobs.reschedule('a', at(2));
    const start = () => on.jobs.store.tryStart({ scope: '', id: 'a' }, 'executor-1');

    expect(await start()).toBeNull();
    on.clock.advance(2 * hour);
    expect(await start()).toMatchObject({ id: 'a' });
  });

  test('a time in the past means now, and a due job keeps its position', async () => {
    await on.jobs.submit([remind.create(null, { id: 'due' }), remind.create(null, { id: 'later', notBefore: at(5) })]);
    const before = await details('due');
    on.clock.advance(hour);

    for (const id of ['due', 'later']) await on.jobs.reschedule(id, new Date(0));

    expect(await details('due')).toMatchObject({ nextRunAt: before!.nextRunAt, retryUntil: before!.retryUntil });
    expect(await details('later')).toMatchObject({ nextRunAt: at(1), retryUntil: at(11) });
  });

  test('a backlog counts towards the lifetime, but waiting for a parent does not', async () => {
    const parent = remind.create(null, { id: 'parent' });
    await on.jobs.submit([parent, remind.create(null, { id: 'child', after: [parent] })]);
    on.clock.advance(3 * hour);

    for (const id of ['parent', 'child']) await on.jobs.reschedule(id, at(20));

    expect(await details('parent')).toMatchObject({ state: 'queued', nextRunAt: at(20), retryUntil: at(27) });
    expect(await details('child')).toMatchObject({ state: 'awaiting', nextRunAt: at(20), retryUntil: at(30) });
  });

  test('a job that is running, finished or in another scope is not changed', async () => {
    await on.jobs.submit(['running', 'finished'].map(id => remind.create(null, { id })));
    await on.jobs.store.tryStart({ scope: '', id: 'running' }, 'executor-1');
    await on.jobs.cancel('finished');

    for (const id of ['running', 'finished']) {
      const before = await details(id);
      expect(await on.jobs.reschedule(id, at(1))).toBe('not_waiting');
      expect(await on.jobs.scope('other').reschedule(id, at(1))).toBe('not_found');
      expect(await details(id)).toEqual(before);
    }
  });

  test('a call with an actor is audited with the new time', async () => {
    await on.jobs.submit(remind.create(null, { id: 'audited' }));
    await on.jobs.reschedule('audited', at(1), { actor: 'ann' });

    expect((await on.jobs.admin.audit({ targets: ['audited'] })).entries).toMatchObject([
      { actor: 'ann', action: 'repair', answer: 'rescheduled', details: { at: at(1).toISOString() } },
    ]);
  });

  test.each([undefined, '10m', 5000, new Date(NaN), new Date(-1)])('%p is rejected as a time', async time => {
    await expect(on.jobs.reschedule('a', time as Date)).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'at' });
  });
}

describe('in memory', () => {
  const on = {} as { jobs: MemoryJobs; clock: ManualClock };
  beforeEach(async () => {
    on.clock = new ManualClock();
    on.jobs = new MemoryJobs({ clock: on.clock });
    await on.jobs.store.register(anExecutor({ id: 'executor-1' }));
  });

  defineShared(on);
});

forEachDriver(driver => {
  const on = useJobs(driver);
  defineShared(on);

  test('a job is either claimed or postponed, never both', async () => {
    for (let round = 0; round < 20; round++) {
      const job = aSubmission();
      await on.jobs.submit(job);

      const [{ attempts }, answer] = await Promise.all([on.store.claim(aClaim()), on.jobs.reschedule(job.id, at(1))]);

      expect(attempts).toHaveLength(answer === 'rescheduled' ? 0 : 1);
    }
  });

  test('it is rolled back with its transaction', async () => {
    await on.jobs.submit(remind.create(null, { id: 'a', notBefore: at(5) }));

    const undone = on.orm.em.fork().transactional(async em => {
      throw new Error(await on.jobs.in(em).reschedule('a', at(1)));
    });

    await expect(undone).rejects.toThrow(/^rescheduled$/);
    expect(await on.jobs.get('a')).toMatchObject({ nextRunAt: at(5) });
  });
});
