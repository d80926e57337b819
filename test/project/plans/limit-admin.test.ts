import { describe, expect, test } from '@jest/globals';
import type { PrunesLimitKeys } from '../../../src/core/contracts/limits.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import { Jobs } from '../../../src/jobs.ts';
import { Log } from '../../executor/support/log.ts';
import { keyed } from '../../features/limits/keyed-queue.ts';
import { anExecutor } from '../../support/builders.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import { databases } from './databases/index.ts';
import { addAttempts, addJobs, insert } from './rows.ts';

const hour = 3_600_000_000;
const definitions = [keyed({ concurrency: 2, rate: { max: 3, per: '1h' } }), keyed({ ordered: true }, 'post')];

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  const stale = [
    ...(driver === 'postgresql' ? ['while empty'] : []),
    ...(driver === 'sqlite' ? [] : ['with history and nothing queued']),
  ];

  test.each(['never', ...stale, 'freshly'])(
    'analyzed %s: the admin calls of limit keys read no more with ten times the keys and waiting jobs',
    async when => {
      const small = await costs(when, 1000);
      const large = await costs(when, 10_000);

      const grown = Object.keys(large).filter(call => large[call]! > 2 * small[call]! + database.slack);
      expect(grown.map(call => `${call}: ${small[call]} -> ${large[call]}`)).toEqual([]);
    },
    300_000,
  );

  async function costs(when: string, size: number): Promise<Record<string, number>> {
    const orm = await database.create();
    try {
      if (when === 'while empty') await database.analyze(orm);
      await addKeyHistory(orm, size);
      if (when.startsWith('with history')) await database.analyze(orm);
      await addKeyBacklog(orm, size);
      await addSuspendedHolder(orm, size);
      if (when === 'freshly') await database.analyze(orm);

      let cost = 0;
      await database.measure(orm, reading => {
        if (reading.statement.includes('limit_key')) cost += reading.cost;
      });
      const jobs = new Jobs({ orm, logger: new Log(), notifications: false });
      await jobs.store.register(anExecutor({ metadata: definitionsMetadata(definitions) }));

      const found: Record<string, number> = {};
      for (const [name, call] of Object.entries(calls)) {
        cost = 0;
        await call(jobs);
        found[name] = cost;
      }
      return found;
    } finally {
      await dropOrm(orm);
    }
  }
});

const calls: Readonly<Record<string, (jobs: Jobs) => Promise<unknown>>> = {
  async list({ limits }) {
    expect(await limits.list()).toMatchObject([
      { key: 'big', full: 'concurrency' },
      { key: 'used-up', full: 'rate' },
    ]);
  },
  async backlog({ limits }) {
    expect(await limits.list({ keys: ['big', 'key-7'], backlog: true })).toMatchObject([
      { backlog: { count: expect.closeTo(1000, -1) } },
      { backlog: { count: 1, isMore: false } },
    ]);
  },
  set: ({ limits }) => limits.set('key-7', { rate: { max: 5, per: '1m' } }),
  async health(jobs) {
    const { checks } = await jobs.health({ timeout: '1m' });
    expect(checks.queues.limitKeys).toEqual({ full: 2, paused: 0, isMore: false });
  },
  async whyWaiting(jobs) {
    expect(await jobs.whyWaiting('big-900')).toMatchObject({ reason: 'key_concurrency' });
    expect(await jobs.whyWaiting('waiting-900')).toMatchObject({ reason: 'about_to_start' });
  },
  async holder(jobs) {
    expect(await jobs.whyWaiting('older-1')).toMatchObject({ reason: 'key_ordered', holder: { id: 'holder-1' } });
  },
  async prune({ store }) {
    const finishedBefore = { succeeded: 1, failed: null, cancelled: null, interrupted: 1 };
    await store.prune({ finishedBefore, executorsBefore: 0, limit: 10 });
    await (store as unknown as PrunesLimitKeys).pruneLimitKeys('key-5', 20);
  },
};

/** `size` keys that ran a job long ago, and a key that sorts last and has just used up its rate. */
async function addKeyHistory(orm: TestOrm, size: number): Promise<void> {
  for (const [prefix, count, limitKey, at] of [
    ['old', size, `'key-' || i`, `${Date.now() * 1000 - 3 * hour} + i`],
    ['recent', 3, `'used-up'`, `${Date.now() * 1000} + i`],
  ] as const) {
    const finished = { state: `'succeeded'`, attempt_count: 1, created_at: at, finished_at: at };
    await addJobs(orm, prefix, count, { name: `'sync'`, limit_key: limitKey, ...finished });
    await insert(orm, 'durable_job_attempt', count, {
      ...{ scope_hash: `'${scopeHash('')}'`, job_id: `'${prefix}-' || i`, ordinal: 1, token: `'token-' || i` },
      ...{
        executor_id: `'gone'`,
        state: `'succeeded'`,
        progress: 0,
        started_at: at,
        ended_at: at,
        limit_key: limitKey,
      },
    });
  }
  await insert(orm, 'durable_job_key', size, { limit_key: `'key-' || i`, paused: 'false' });
}

/** A waiting job for each of those keys, and as many behind a full key. */
async function addKeyBacklog(orm: TestOrm, size: number): Promise<void> {
  const big = { name: `'sync'`, limit_key: `'big'` };

  await addJobs(orm, 'big', size, { ...big, next_run_at: 'i' });
  await addJobs(orm, 'waiting', size, { name: `'sync'`, limit_key: `'key-' || i` });
  await addJobs(orm, 'running', 2, {
    ...{ ...big, state: `'running'`, attempt_count: 1, attempt_token: `'token-' || i` },
    ...{ executor_id: `'other'`, started_at: 1 },
  });
}

/** A workflow that holds an ordered key ahead of an older job. Its step comes after `size` others. */
async function addSuspendedHolder(orm: TestOrm, size: number): Promise<void> {
  const held = { name: `'post'`, limit_key: `'held'` };
  const step = {
    scope_hash: `'${scopeHash('')}'`,
    job_created_at: 2,
    name: `'a'`,
    kind: `'step'`,
    state: `'done'`,
    total: 0,
    created_at: 2,
    updated_at: 2,
  };

  await addJobs(orm, 'older', 1, { ...held, created_at: 1 });
  await addJobs(orm, 'holder', 1, { ...held, created_at: 2, attempt_count: 1 });
  await addAttempts(orm, 'earlier', size, { limit_key: held.limit_key, started_at: 'i', ended_at: 'i' });
  await addAttempts(orm, 'holder', 1, { limit_key: held.limit_key, state: `'snoozed'` });
  await insert(orm, 'durable_job_step', size, { ...step, job_id: `'old-' || i` });
  await insert(orm, 'durable_job_step', 1, { ...step, job_id: `'holder-1'` });
}
