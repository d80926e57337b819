import { describe, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { JobsById } from '../../src/admin/control.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { ManualClock, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const charge = defineJob<object>()({ name: 'card.charge' });
const trace = { traceParent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, traceState: 'shop=1' };

type AnyJobs = JobsById & Pick<Jobs, 'submit' | 'store' | 'admin'> & Pick<MemoryJobs, 'scope'>;

forEachDriver(driver => {
  const on = useJobs(driver);
  examine(() => on);

  test('a job is found by id alone among hundreds of scopes', async () => {
    const scopes = Array.from({ length: 1003 }, (_, index) => `tenant-${index}`);
    await on.jobs.submit(scopes.slice(0, 1000).map(scope => charge.create({}, { id: 'other', scope })));
    await on.jobs.submit(scopes.slice(1000).map(scope => charge.create({}, { id: 'wanted', scope })));

    expect((await on.jobs.admin.find('wanted')).map(({ scope }) => scope)).toEqual(scopes.slice(1000).reverse());
    expect(await on.jobs.admin.find('other')).toHaveLength(1000);
  });

  test('a payload can be read in a transaction that has just added it', async () => {
    await on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, charge.create({ card: 1 }, { id: 'a' }));

      expect(await on.jobs.in(em).get('a', { payload: true })).toMatchObject({ payload: '{"card":1}' });
    });
  });

  test('a dependency graph whose parents were deleted shows the remaining jobs', async () => {
    const parent = charge.create({}, { id: 'parent' });
    await on.jobs.submit([parent, charge.create({}, { id: 'child', after: [parent] })]);
    await on.orm.em.fork().execute(`delete from durable_job where id = 'parent'`);

    expect(await on.jobs.scope('').family('child')).toMatchObject({
      jobs: [{ id: 'child' }],
      edges: [],
      isMore: false,
    });
    expect(await on.jobs.scope('').family('parent')).toEqual({ jobs: [], edges: [], isMore: false });
  });
});

describe('in memory', () => {
  examine(() => {
    const clock = new ManualClock();
    return { jobs: new MemoryJobs({ clock }), clock };
  });
});

function examine(host: () => { readonly jobs: AnyJobs; readonly clock: ManualClock }): void {
  test('a job is found by id in every scope that has it, newest first', async () => {
    const { jobs, clock } = host();
    for (const scope of ['b', '', 'a']) {
      clock.advance(1000);
      await jobs.submit([charge.create({}, { id: '77', scope }), charge.create({}, { id: '7', scope })]);
    }

    expect((await jobs.admin.find('77')).map(({ scope, id }) => [scope, id])).toEqual([['a', '77'], ['', '77'], ['b', '77']]); // prettier-ignore
    expect(await jobs.admin.find('7%')).toEqual([]);
  });

  test('a job is read with its payload, as it was submitted and as it was repaired', async () => {
    const { jobs } = host();
    await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    await jobs.submit(charge.create({ card: 1 }, { id: 'a', trace, timeout: '5s', retry: { lifetime: '1h' } }));
    const submitted = await jobs.get('a', { payload: true });
    const attempt = (await jobs.store.tryStart({ scope: '', id: 'a' }, 'e'))!;
    const running = await jobs.get('a', { payload: true });
    await jobs.store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'timeout', error: 'x' }]);
    await jobs.resurrect('a', { repaired: charge.create({ card: 2 }) });

    expect(submitted).toEqual({
      ...(await jobs.get('a')),
      ...submitted,
      payload: '{"card":1}',
      repairedPayload: null,
      trace,
      timeoutMs: 5000,
      retryUntil: new Date('2030-01-01T01:00Z'),
      executorId: null,
    });
    expect(running).toMatchObject({ state: 'running', executorId: 'e' });
    expect(await jobs.get('a', { payload: true })).toMatchObject({
      payload: '{"card":1}',
      repairedPayload: '{"card":2}',
      isRepaired: true,
      retryUntil: null,
    });
    expect(await jobs.get('a')).not.toHaveProperty('payload');
    expect(await Promise.all(['a', 'b'].map(jobs.scope('').get))).toEqual([await jobs.get('a'), null]);
    expect(await jobs.scope('acme').get('a', { payload: true })).toBeNull();
  });

  test('a dependency graph has all connected jobs, closest first, and no others', async () => {
    const { jobs } = host();
    const [order, stock] = [charge.create({}, { id: 'order' }), charge.create({}, { id: 'stock' })];
    const pay = charge.create({}, { id: 'pay', after: [order, stock] });
    const mail = charge.create({}, { id: 'mail', after: [pay] });
    const foreign = charge.create({}, { id: 'pay', scope: 'acme' });
    await jobs.submit([order, stock, pay, mail, foreign, charge.create({}, { id: 'alone' })]);

    const { jobs: members, edges, isMore } = await jobs.scope('').family('mail');
    const closest = await jobs.scope('').family('mail', { limit: 2 });

    expect(members.map(({ id }) => id).slice(0, 2)).toEqual(['mail', 'pay']);
    expect(members.map(({ id }) => id).sort()).toEqual(['mail', 'order', 'pay', 'stock']);
    expect(edges).toHaveLength(3);
    expect(edges).toEqual(expect.arrayContaining([
      { parentId: 'order', childId: 'pay' },
      { parentId: 'stock', childId: 'pay' },
      { parentId: 'pay', childId: 'mail' },
    ]));
    expect(isMore).toBe(false);
    expect(closest).toMatchObject({ jobs: [{ id: 'mail' }, { id: 'pay' }], edges: [{ parentId: 'pay', childId: 'mail' }], isMore: true });
    expect(await jobs.scope('').family('alone')).toMatchObject({ jobs: [{ id: 'alone' }], edges: [], isMore: false });
    expect(await jobs.scope('').family('nobody')).toEqual({ jobs: [], edges: [], isMore: false });
  }); // prettier-ignore

  test('invalid ids and options are rejected by name', async () => {
    const { jobs } = host();
    const calls: Array<[option: string, call: () => Promise<unknown>]> = [
      ['id', () => jobs.admin.find('a b')],
      ['id', () => jobs.scope('').family('')],
      ['limit', () => jobs.scope('').family('a', { limit: 0 })],
      ['depth', () => jobs.scope('').family('a', { depth: 1 } as never)],
      ['payload', () => jobs.get('a', { payload: 'yes' } as never)],
      ['payloads', () => jobs.get('a', { payloads: true } as never)],
    ];

    for (const [option, call] of calls) {
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
    }
  });
}
