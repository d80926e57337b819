import type { EntityManager } from '@mikro-orm/core';
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { AuditEntry, AuditFilter } from '../../src/core/contracts/audit-queries.ts';
import { SchemaMissingError } from '../../src/core/basics/errors.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { ManualClock } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';
import { executeStandardSql } from '../support/standard-sql.ts';

const charge = defineJob<object>()({ name: 'card.charge', maxAttempts: 1 });
const actor = 'ann';

async function fail(jobs: Jobs | MemoryJobs, id: string, scope = ''): Promise<void> {
  await jobs.submit(charge.create({}, { id, scope }));
  const attempt = (await jobs.store.tryStart({ scope, id }, 'e'))!;
  await jobs.store.settle([
    { ...attempt, progress: null, outcome: 'failed', failureReason: 'timeout', error: 'Error: x' },
  ]);
}

async function noted(jobs: Jobs | MemoryJobs, filter?: AuditFilter): Promise<Array<Partial<AuditEntry>>> {
  const { entries } = await jobs.admin.audit(filter, { limit: 200 });
  return [...entries].reverse().map(({ id: _, at: __, ...entry }) => entry);
}

const alone = { actor, scope: '', callId: null, details: {} };

/** The tests that apply to every store. */
function defineShared(jobsOf: () => Jobs | MemoryJobs): void {
  test('each call with an actor that changes something is audited with its arguments', async () => {
    const jobs = jobsOf();
    for (const id of ['a', 'b', 'c']) await fail(jobs, id);
    await jobs.submit(charge.create({}, { id: 'later', delay: undefined, notBefore: new Date('2030-02-01') }));

    await jobs.resurrect('a', { actor, repaired: charge.create({ secret: 1 }), priority: 5 });
    await jobs.cancel('a', { actor, reason: 'wrong card' });
    await jobs.resurrect('a', { actor });
    await jobs.markSucceeded('b', { actor, resultRef: 'ch_1' });
    await jobs.runNow('later', { actor });
    await jobs.resurrect('c');

    expect(await noted(jobs)).toEqual([
      {
        ...alone,
        action: 'resurrect',
        target: 'a',
        answer: 'queued',
        details: { children: true, priority: 5, repaired: true },
      },
      { ...alone, action: 'cancel', target: 'a', answer: 'cancelled', details: { reason: 'wrong card' } },
      { ...alone, action: 'resurrect', target: 'a', answer: 'queued', details: { children: true } },
      { ...alone, action: 'mark_succeeded', target: 'b', answer: 'succeeded', details: { resultRef: 'ch_1' } },
      { ...alone, action: 'run_now', target: 'later', answer: 'due' },
    ]);
  });

  test('a call that changes nothing leaves no entry', async () => {
    const jobs = jobsOf();
    await fail(jobs, 'a');

    await jobs.retry('a', { actor });
    await jobs.runNow('a', { actor });
    await jobs.cancel('nobody', { actor });
    await jobs.recurring.pause('nobody', { actor });
    await jobs.deadLetters.resurrect({}, { limit: 10, actor, preview: true });

    expect(await noted(jobs)).toEqual([]);
  });

  test('a bulk call writes one audit entry with its filter, and one per job', async () => {
    const jobs = jobsOf();
    await fail(jobs, 'a', 'acme');
    await fail(jobs, 'b', 'acme');

    await jobs.scope('acme').deadLetters.resurrect({ reasons: ['timeout'] }, { limit: 10, actor });
    await jobs.scope('acme').cancelAll({}, { limit: 10, actor, reason: 'closed' });
    await jobs.scope('acme').purge({ ids: ['a'] }, { limit: 'all', actor });

    const { entries } = await jobs.admin.audit({ scope: 'acme' });
    const calls = entries.filter(({ target }) => target === null).reverse();
    expect(calls).toMatchObject([
      { action: 'resurrect', answer: null, details: { filter: { states: ['failed'], reasons: ['timeout'] }, limit: 10 } },
      { action: 'cancel', details: { filter: {}, limit: 10, reason: 'closed' } },
      { action: 'purge', details: { filter: { ids: ['a'] }, limit: 'all' } },
    ]); // prettier-ignore
    const ofCalls = await Promise.all(calls.map(({ id }) => noted(jobs, { callId: id })));
    expect(ofCalls.map(found => found.map(({ target, answer }) => `${target} ${answer}`).sort())).toEqual([
      ['a queued', 'b queued'],
      ['a cancelled', 'b cancelled'],
      ['a deleted'],
    ]);
  });

  test('jobs requeued along with a job are audited too', async () => {
    const jobs = jobsOf();
    const first = charge.create({}, { id: 'first' });
    await jobs.submit([first, charge.create({}, { id: 'second', after: [first] })]);
    await jobs.cancel('first');

    await jobs.resurrect('first', { children: true, actor });

    const details = { children: true };
    expect(await noted(jobs)).toEqual([
      { ...alone, action: 'resurrect', target: 'first', answer: 'queued', details },
      { ...alone, action: 'resurrect', target: 'second', answer: 'awaiting', details },
    ]);
  });

  test('changes to queues and recurring jobs are audited', async () => {
    const jobs = jobsOf();
    await jobs.recurring.upsert('daily', { cron: '0 3 * * *', job: charge.create({}) });

    await jobs.queues.pause('billing', { actor });
    await jobs.queues.resume('billing', { actor });
    await jobs.queues.limit('billing', 2, { actor });
    await jobs.recurring.pause('daily', { actor });
    await jobs.recurring.resume('daily', { actor });
    const made = await jobs.recurring.runNow('daily', { actor });
    await jobs.recurring.remove('daily', { actor });

    const ofQueue = { ...alone, scope: null, target: 'billing', answer: 'done' };
    const ofRecurring = { ...alone, target: 'daily', answer: 'done' };
    expect(await noted(jobs)).toEqual([
      { ...ofQueue, action: 'pause_queue' },
      { ...ofQueue, action: 'resume_queue' },
      { ...ofQueue, action: 'limit_queue', details: { maxRunning: 2 } },
      { ...ofRecurring, action: 'pause_recurring' },
      { ...ofRecurring, action: 'resume_recurring' },
      { ...ofRecurring, action: 'run_recurring', answer: 'queued', details: { jobId: made!.id } },
      { ...ofRecurring, action: 'remove_recurring' },
    ]);
  });

  test('audit entries can be filtered by each condition, and paged', async () => {
    const jobs = jobsOf();
    for (const [scope, by] of [['', 'ann'], ['acme', 'ann'], ['acme', 'ben']] as const) {
      await jobs.submit(charge.create({}, { id: `of ${by}`.replace(' ', '-'), scope }));
      await jobs.scope(scope).cancel(`of-${by}`, { actor: by });
    } // prettier-ignore
    await jobs.queues.pause('billing', { actor: 'ben' });
    const found = async (filter: AuditFilter) => (await noted(jobs, filter)).map(({ scope, target }) => `${scope}:${target}`);

    expect(await found({ actors: ['ben'] })).toEqual(['acme:of-ben', 'null:billing']);
    expect(await found({ actors: ['ann', 'ben'], actions: ['cancel'], scope: 'acme' })).toHaveLength(2);
    expect(await found({ scope: 'acme', targets: ['of-ann'] })).toEqual(['acme:of-ann']);
    expect(await found({ targets: ['billing'] })).toEqual(['null:billing']);
    expect(await found({ actors: [] })).toEqual([]);
    expect(await found({ before: new Date('2030-01-01') })).toEqual([]);
    expect(await found({ from: new Date('2030-01-01') })).toHaveLength(4);

    const first = await jobs.admin.audit({}, { limit: 3 });
    const second = await jobs.admin.audit({}, { limit: 3, cursor: first.next! });
    expect([...first.entries, ...second.entries].map(({ target }) => target)).toEqual(['billing', 'of-ben', 'of-ann', 'of-ann']);
    expect(second).toMatchObject({ next: null, searchedTo: null });
  }); // prettier-ignore

  test.each([
    ['actors', { actors: 'ann' }],
    ['actions', { actions: ['delete'] }],
    ['callId', { callId: 'x' }],
    ['from', { from: 5 }],
    ['who', { who: 'ann' }],
  ])('a filter with an invalid %s is rejected: %j', async (option, filter) => {
    await expect(jobsOf().admin.audit(filter as never)).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
  });
}

describe('in memory', () => {
  let jobs: MemoryJobs;
  beforeEach(async () => {
    jobs = new MemoryJobs({ clock: new ManualClock() });
    await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
  });

  defineShared(() => jobs);
});

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  beforeEach(async () => {
    await jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
  });

  defineShared(jobs);

  test('a rolled-back call leaves no audit entry', async () => {
    const { orm } = hosts[0]!;
    await jobs().submit([charge.create({}, { id: 'a' }), charge.create({}, { id: 'b' })]);

    await orm.em.fork().transactional(async em => void (await jobs().in(em as EntityManager).cancel('a', { actor })));
    const rolledBack = orm.em.fork().transactional(async em => {
      await jobs().in(em as EntityManager).cancel('b', { actor });
      throw new Error('no');
    });
    await expect(rolledBack).rejects.toThrow('no');

    expect((await noted(jobs())).map(({ target }) => target)).toEqual(['a']);
  }); // prettier-ignore

  test('resent and discarded messages are audited', async () => {
    const { orm } = hosts[0]!;
    await orm.em.fork().transactional(async em => {
      for (const id of ['m1', 'm2']) {
        await jobs().outbox.add(em as EntityManager, { id, name: 'order.paid', version: '1', content: '{}' });
      }
    });

    await jobs().outbox.discard({ names: ['order.paid'] }, { limit: 10, actor });

    const [call, ...messages] = await noted(jobs());
    expect(call).toMatchObject({ action: 'discard_message', scope: null, target: null, details: { filter: { names: ['order.paid'] } } });
    expect(messages.map(({ target }) => target).sort()).toEqual(['m1', 'm2']);
    expect(messages[0]).toMatchObject({ action: 'discard_message', answer: 'discarded', scope: null });
  }); // prettier-ignore

  test('a page scans only a few thousand audit entries and reports how far it got', async () => {
    const { orm } = hosts[0]!;
    await jobs().submit(charge.create({}, { id: 'first' }));
    await jobs().cancel('first', { actor: 'ben' });
    clock.advance(60_000);
    const later = clock.now();
    await executeStandardSql(
      orm,
      `
      insert into durable_job_audit (id, at, actor, action)
      with recursive n(i) as (select 1 union all select i + 1 from n where i < 11000)
      select 'f0000000-0000-7000-8000-0000000' || (10000 + i), ${later} + i, 'ann', 'cancel' from n
    `,
    );

    let page = await jobs().admin.audit({ actors: ['ben'] });
    expect(page).toMatchObject({ entries: [], next: expect.any(String), searchedTo: expect.any(Date) });
    for (; page.entries.length === 0; page = await jobs().admin.audit({ actors: ['ben'] }, { cursor: page.next! }));
    expect(page).toMatchObject({ entries: [{ target: 'first' }], next: null, searchedTo: null });
  });

  test('audit entries are kept for a year, or for the configured retention', async () => {
    await jobs().submit([charge.create({}, { id: 'a' }), charge.create({}, { id: 'b' })]);
    await jobs().cancel('a', { actor });
    clock.advance(1);
    const between = clock.now();
    await jobs().cancel('b', { actor });

    expect(await jobs().store.pruneAudit(between, 1000)).toBe(1);
    expect((await noted(jobs())).map(({ target }) => target)).toEqual(['b']);
  });

  test('without the audit table, a call with an actor fails and changes nothing', async () => {
    const em = hosts[0]!.orm.em.fork();
    await jobs().submit(charge.create({}, { id: 'a' }));
    await em.execute('alter table durable_job_audit rename to elsewhere');

    try {
      await expect(jobs().cancel('a', { actor })).rejects.toThrow(SchemaMissingError);
      await expect(jobs().admin.cancelAll({}, { limit: 10, actor })).rejects.toThrow(SchemaMissingError);
      await expect(jobs().queues.pause('billing', { actor })).rejects.toThrow(SchemaMissingError);

      expect(await jobs().get('a')).toMatchObject({ state: 'queued' });
      expect(await em.execute('select * from durable_job_queue where paused')).toEqual([]);
    } finally {
      await em.execute('alter table elsewhere rename to durable_job_audit');
    }
  }); // prettier-ignore
});
