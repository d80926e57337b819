import { expect } from '@jest/globals';
import { deleteReceipts, nthProcessedAt } from '../../../src/adapter/sql/inbox.ts';
import { deleteFinishedMessages } from '../../../src/adapter/sql/outbox.ts';
import { systemClock } from '../../../src/core/basics/clock.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { LogStore } from '../../../src/core/contracts/attempt-logs.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { jobPoll } from '../../../src/admin/jobs/job-poll.ts';
import type { Store } from '../../../src/core/contracts/store.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { declaredSchedule, withSchedule } from '../../../src/core/recurring/recurring-options.ts';
import { createDashboard } from '../../../src/dashboard/index.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { ended, keyOf, rescheduled, succeeded } from '../../adapter/store/given.ts';
import { sweepMerges } from '../../../src/executor/maintenance/sweeps.ts';
import { commitUnmerged } from '../../features/dedupe/unmerged.ts';
import { latch } from '../../executor/support/latch.ts';
import type { Log } from '../../executor/support/log.ts';
import { aMessage } from '../../relay/world.ts';
import { adapterOf } from '../../support/adapter.ts';
import { aClaim, anExecutor, aSubmission, sendMail, someSubmissions } from '../../support/builders.ts';
import type { TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';

export interface Application {
  readonly orm: TestOrm;
  readonly jobs: Jobs;
  readonly log: Log;
}

const actor = 'ann';
const few = { limit: 10, actor };
const pages = [
  'page=overview',
  'page=queues',
  'page=executors',
  'page=jobs',
  'page=jobs&view=waiting',
  'page=jobs&view=scheduled',
  'page=jobs&view=retrying',
  'page=jobs&view=failed',
  'page=job&scope=&id=failed-50',
  'page=job&scope=&id=due-500',
  'page=job&scope=&id=awaiting-50',
  'page=recurring',
  'page=messages',
  'page=audit',
];

/** What an application, its workers and its operators do, in this order. Every step does the same work whatever the size of the tables. */
export const workload: Readonly<Record<string, (application: Application) => Promise<unknown>>> = {
  async 'submit and stage'({ orm, jobs }) {
    await jobs.submit(sendMail.create({}));
    await jobs.submit(Array.from({ length: 5 }, () => sendMail.create({})));
    await jobs.submit(
      Array.from({ length: 100 }, (_, n) => sendMail.create({}, { id: `import-${n}`, queue: 'imports' })),
    );
    await jobs.submit([aSubmission({ uniqueKey: 'k' }), aSubmission({ uniqueKey: 'k' })]);
    await expect(jobs.submit([aSubmission(), aSubmission({ id: 'due-1', payload: 1 })])).rejects.toThrow();
    await orm.em.fork().transactional(em => jobs.stage(em, [aSubmission(), childOf('running-1')]));
    await jobs.submit([childOf('succeeded-1'), childOf('failed-1')]);
  },

  async 'claim and settle'({ jobs }) {
    const { store } = jobs;
    await store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));
    const claim = async () => (await store.claim(aClaim({ limit: 3 }))).attempts;
    const plain = (attempt: Attempt) => succeeded(attempt, { resultRef: null });

    // PostgreSQL changes to a generic plan after five executions.
    for (let round = 0; round < 8; round++) {
      await store.settle((await claim()).map(plain));
      await store.settle((await claim()).map(attempt => succeeded(attempt)));
    }
    for (let round = 0; round < 8; round++) {
      const progress = { value: 100, message: null };
      const withResult = (attempt: Attempt) => ({ ...plain(attempt), result: '1' });
      await store.settle(
        (await claim()).map((attempt, n) => ({ ...withResult(attempt), ...(n === 0 && { progress }) })),
      );
    }
    for (const keep of ['job', 'nothing'] as const) {
      await jobs.submit(someSubmissions(3, { keep, queue: keep }));
      await store.settle((await store.claim(aClaim({ queues: [keep] }))).attempts.map(plain));
    }

    const [first, second, third] = (await claim()) as [Attempt, Attempt, Attempt];
    await jobs.submit([childOf(first.id), childOf(second.id)]);
    await store.progress([{ ...first, value: 50, message: null }]);
    await (store as unknown as LogStore).replaceAttemptLog(first, '[0,"sent"]');
    await store.status([first, second]);
    await store.settle([
      plain(first),
      ended(second, 'failed'),
      rescheduled(third),
      plain({ ...third, token: 'stale' }),
    ]);
    await store.release(await claim());
    await store.recover(await claim(), { requeue: 'always', reason: 'shutdown' });
    await store.settle([plain((await store.tryStart({ scope: '', id: 'due-400' }, 'executor-1'))!)]);
    await store.tryStart(keyOf(first), 'executor-1');
  },

  async 'late jobs'({ jobs }) {
    const lane = (await jobs.get('due-500'))!;
    const { queue, priority } = lane;
    for (const hasSteps of [false, true]) {
      await jobs.submit([1, 2, 3, 4].map(() => sendMail.create({}, { queue, priority, notBefore: new Date(0) })));
      const request = { executorId: 'executor-1', lane, expiry: { afterMs: 1000, hasSteps }, limit: 4 };
      expect(await jobs.store.expireLane(request)).toHaveLength(4);
    }
  },

  async 'failure jobs'({ jobs }) {
    const { store } = jobs;
    const report = defineJob<unknown>()({ name: 'report', queue: 'reports', onFailure: sendMail });
    await store.register(anExecutor({ id: 'reports', metadata: definitionsMetadata([report]) }));
    await jobs.submit(someSubmissions(3, { definition: report }));
    const [first, ...rest] = (await store.claim(aClaim({ executorId: 'reports', definitions: [report] }))).attempts;

    await store.settle([ended(first!, 'failed')]);
    await store.retire('reports');
    await store.recover(rest, { requeue: 'never', reason: 'shutdown' });
  },

  async 'dedupe keys'({ orm, jobs }) {
    const { store } = jobs;
    const change = (key: string) => sendMail.create({}, { queue: 'pages', dedupe: { key, replace: true } });
    const keys = ['a', 'b', 'c'];

    await jobs.submit([change('a'), sendMail.create({}, { queue: 'pages', dedupe: { key: 'active' } })]);
    // PostgreSQL changes to a generic plan after five executions.
    for (let round = 0; round < 8; round++) await jobs.submit([...keys, ...keys].map(change));
    const { attempts } = await store.claim(aClaim({ queues: ['pages'] }));
    const { job } = await jobs.submit(change('a'));
    await jobs.whyWaiting(job.id);
    await store.settle(attempts.map(attempt => succeeded(attempt)));
    await commitUnmerged(orm, systemClock, keys.map(change));
    await store.recoverLapsed(10);
    await sweepMerges(store);
  },

  async 'a concurrency per queue'({ jobs }) {
    const queues = ['default', 'reports'];
    const request = { ...aClaim({ queues }), slotsByQueue: new Map(queues.map(queue => [queue, 2])) };

    await jobs.submit(someSubmissions(16, { queue: 'reports' }));
    // PostgreSQL changes to a generic plan after five executions.
    for (let round = 0; round < 8; round++) await jobs.store.release((await jobs.store.claim(request)).attempts);
  },

  async 'a capped queue'({ jobs }) {
    await jobs.queues.limit('capped', 2);
    await jobs.submit(['a', 'b', 'c'].map(id => aSubmission({ id, queue: 'capped' })));
    await jobs.store.tryStart({ scope: '', id: 'c' }, 'executor-1');
    await jobs.store.claim(aClaim({ queues: ['capped'] }));
  },

  async 'a job that was edited by SQL'({ orm, jobs }) {
    const edit = `update durable_job set attempt_count = 3, next_run_at = 1 where scope_hash = ? and id = 'due-401'`;
    // SQLite refuses the edit.
    await orm.em.execute(edit, [scopeHash('')]).catch(error => expect(String(error)).toContain('CHECK'));
    await jobs.store.register(anExecutor({ id: 'executor-2', leaseUntil: Number.MAX_SAFE_INTEGER }));
    await jobs.store.claim(aClaim({ executorId: 'executor-2', limit: 1 }));
    await jobs.store.retire('executor-2');
  },

  async leases({ jobs }) {
    await jobs.store.renew('executor-1', 1);
    await jobs.store.recoverLapsed(100);
  },

  async 'an executor'({ jobs, log }) {
    const stopping = latch();
    let started = 0;
    await jobs.recurring.upsert('often', { cron: '* * * * * *', job: sendMail.create({}), overlap: 'skip' });
    const handler = jobs.handler(sendMail, async job => {
      const count = ++started;
      if (count > 50) await stopping.opened;
      if (count % 5 === 1) await job.once(`key-${job.id}`, { ttl: '1h' }, async () => count);
      if (count % 5 === 2) await job.transactional(async () => {});
      if (count % 5 === 3) throw new Error('try again');
    });
    const declared = declaredSchedule(sendMail, {}, { every: '365d' }, 0);
    const executor = jobs.executor({ handlers: [withSchedule(handler, declared)], maintenanceInterval: '1s' });

    await executor.start();
    // The warning is the last part of a maintenance turn.
    await until(() => log.of('jobs_unserved').length > 0);
    await until(async () => started > 50 && (await jobs.recurring.get('often'))!.lastFireAt !== null);
    const stopped = executor.stop();
    stopping.open();
    await stopped;
    await jobs.scope('acme').recurring.replaceAll({});
  },

  async 'single jobs'({ jobs }) {
    const scope = jobs.scope('');
    await Promise.all([
      scope.get('failed-2', { payload: true }),
      scope.attempts('succeeded-2', { executor: true }),
      scope.logs('succeeded-2'),
      jobs.admin.find('due-2'),
    ]);
    for (const count of [1, 100]) {
      await (jobs.store as Store).results(
        '',
        Array.from({ length: count }, (_, n) => `succeeded-${n + 1}`),
      );
    }
    for (const count of [1, 500]) {
      const keys = Array.from({ length: count }, (_, n) => ({ scope: n % 2 ? `tenant-${n}` : '', id: `due-${n + 1}` }));
      await jobs[jobPoll].jobs.versions(keys);
      await jobs[jobPoll].jobs.snapshots(keys);
      await (jobs.store as Store).detailsOfAll(keys.slice(0, 50));
    }
    await Promise.all([scope.family('awaiting-2'), scope.whyWaiting('awaiting-2'), scope.whyWaiting('due-402')]);
    for (const id of ['scheduled-1', 'running-3', 'awaiting-4']) await scope.cancel(id, { actor });
    await scope.runNow('scheduled-2', { actor });
    await scope.repair('scheduled-3', { priority: 1, actor });
    await scope.retry('failed-3', { actor, children: true });
    await scope.resurrect('failed-4', { actor });
    await scope.markSucceeded('failed-5', { actor });
    await scope.runAgain('failed-5', { actor });
    await scope.list({ subject: 'order:42' });
    await scope.cancelBySubject('order:42', { actor });
  },

  async 'bulk calls'({ jobs }) {
    await jobs.admin.cancelAll({ states: ['queued'] }, few);
    await jobs.deadLetters.retry({}, few);
    await jobs.deadLetters.resurrect({}, few);
    await jobs.deadLetters.purge({}, few);
    await jobs.outbox.discard({ ids: ['pending-900'] }, few);
    await jobs.outbox.resend({ ids: ['pending-901'] }, few);
  },

  async lists({ jobs }) {
    const { next } = await jobs.admin.list({}, { limit: 20 });
    await jobs.admin.list({}, { limit: 20, cursor: next! });
    await jobs.admin.list({}, { limit: 20, order: 'due' });
    await jobs.admin.list({}, { limit: 20, order: 'ended' });
    await jobs.admin.list({ states: ['succeeded'], finishedFrom: new Date(0) }, { limit: 200, order: 'ended' });
    await jobs.admin.audit({ scope: '', targets: ['failed-9'] });
    await jobs.admin.recurring();
    await jobs.admin.count({ states: ['succeeded'] }, { upTo: 100 });
    await jobs.health({ timeout: '1m' });
  },

  async 'counts by state'({ jobs }) {
    await jobs.admin.countByState({ queues: ['default'] });
    await jobs.admin.countByState({ scope: '' });
    await jobs.admin.countByState({ scope: 'nobody' });
  },

  async 'the dashboard'({ jobs }) {
    for (const page of pages) {
      const request = new Request(`http://localhost/?${page}`);
      const response = await createDashboard({ jobs }).fetch(request, { actor, may: 'act', scopes: 'all' });
      expect([page, response.status]).toEqual([page, 200]);
    }
  },

  async 'a consumer'({ jobs }) {
    const { unitOfWork } = jobs;
    const consume = (id: string, work: Parameters<typeof unitOfWork.consume>[2]) => {
      return unitOfWork.consume(aMessage({ id }), 'billing', work);
    };

    await consume('good', async ({ outbox }) => outbox.add(aMessage({ id: 'answer' }), { key: 'key-1' }));
    await consume('good', async () => {});
    await consume('bad', () => Promise.reject(new Error('try again')));
    for (const kind of ['plain', 'answered', 'split', 'plain']) {
      const batch = Array.from({ length: 5 }, (_, index) => aMessage({ id: `${kind}-${index}` }));
      await unitOfWork.consumeBatch(batch, 'billing', ({ outbox }, messages) => {
        if (kind === 'answered') outbox.add(aMessage({ id: 'answers' }));
        if (kind === 'split' && messages.length > 1) throw new Error('try alone');
      });
    }
    await jobs.inbox.list();
    await unitOfWork.prune({ olderThan: '1d', consumers: ['billing', 'mail'] });
  },

  async 'a relay'({ jobs }) {
    const stopping = latch();
    let batches = 0;
    const publish = async () => (++batches < 8 ? undefined : stopping.opened);
    const relay = jobs.relay({ transport: { publish }, batchSize: 10 });

    await relay.start();
    await until(() => batches >= 8);
    const stopped = relay.stop();
    stopping.open();
    await stopped;
  },

  async 'a relay that stays with its busy keys'({ orm }) {
    const { session, dialect } = adapterOf(orm.em, { now: () => Date.now() * 1000 });

    await session.read(dialect.nextOfKeys(session.tables, ['drained', 'key-1', 'key-4'], Date.now() * 1000));
  },

  // Small batches: for a batch of a hundredth of the table, a scan really is the cheapest plan.
  async 'pruning, when all history has expired'({ orm }) {
    const now = (Date.now() + 2 * 86_400_000) * 1000;
    const { stores, session } = adapterOf(orm.em, { now: () => now });
    const finishedBefore = { succeeded: now, failed: now, cancelled: now, interrupted: now };

    await stores.jobs.prune({ finishedBefore, executorsBefore: 0, limit: 10 });
    const never = { succeeded: null, failed: null, cancelled: null, interrupted: null };
    const names = [...Array.from({ length: 300 }, (_, n) => `definition-${n}`), aSubmission().name];
    const exceptions = [{ state: 'succeeded', names, from: 1, before: now }] as const;
    await stores.jobs.prune({ finishedBefore: never, exceptions, executorsBefore: 0, limit: 10 });
    await stores.jobs.pruneAudit!(now, 10);
    await stores.idempotency.pruneKeys(10);
    await session.write(deleteFinishedMessages(session.tables, now, 10));
    const [tenth] = await session.read(nthProcessedAt(session.tables, { after: -1, until: now }, 10));
    await session.write(deleteReceipts(session.tables, ['billing'], { after: -1, until: Number(tenth!.finished_at) }));
  },
};

function childOf(id: string) {
  return aSubmission({ after: [{ scope: '', id }] });
}
