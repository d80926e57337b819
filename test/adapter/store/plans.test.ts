import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { AuditFilter } from '../../../src/core/contracts/audit-queries.ts';
import type { JobFilter, JobOrder } from '../../../src/core/contracts/job-queries.ts';
import { aClaim, createJobs, someSubmissions, type TestJobs } from '../../support/builders.ts';
import { dropOrm, forEachDriver, isMysql } from '../../support/orm.ts';
import { aDueJob, aRunningJob, dueJobs, someRunningJobs, stored, succeeded } from './given.ts';
import { StatementLog } from './statement-log.ts';

// The shapes of particular plans. That no statement's cost grows with the tables is tested in test/project/plans.

interface Case {
  readonly call: string;
  readonly ask: (on: TestJobs, attempt: Attempt) => Promise<unknown>;
  /** Excluding the primary key. */
  readonly index?: string;
}

const cases: Case[] = [
  ...(
    [
      ['all jobs, the newest first', {}, 'created', 'durable_job_listing'],
      ['a text search among all jobs', { text: 'x' }, 'created', 'durable_job_listing'],
      ['a queue that has no jobs', { queues: ['x'] }, 'created', 'durable_job_listing'],
      ['awaiting jobs', { states: ['awaiting'] }, 'created', 'durable_job_awaiting'],
      ['a scope', { scope: '', text: 'x' }, 'created', 'durable_job_pkey'],
      ['ids in all scopes', { ids: ['a', 'b'] }, 'created', 'durable_job_pkey'],
      ['ids that begin alike', { idPrefix: 'finished-39' }, 'created', 'durable_job_pkey'],
      ['a recurring job', { scope: '', recurringId: 'x' }, 'created', 'durable_job_recurring'],
      ['the most recently finished jobs', {}, 'ended', 'durable_job_finished'],
      [
        'a text search among failed jobs',
        { states: ['failed', 'succeeded'], text: 'x' },
        'ended',
        'durable_job_finished',
      ],
      ['the next due jobs', {}, 'due', 'durable_job_claim'],
      ['a text search among queued jobs', { text: 'x' }, 'due', 'durable_job_claim'],
    ] satisfies Array<[string, JobFilter, JobOrder, string]>
  ).map(([what, filter, order, index]) => ({
    call: `search for ${what}`,
    ask: ({ store }: TestJobs) => store.search(filter, { order, after: null, limit: 50, examine: null }),
    index,
  })),
  {
    call: 'countsByReason of dead letters',
    ask: ({ store }) => store.countsByReason({ states: ['failed'] }),
    index: 'durable_job_finished',
  },
  { call: 'recurring jobs of all scopes', ask: ({ jobs }) => jobs.admin.recurring(), index: 'durable_job_recurring' },
  ...(
    [
      [{}, 'durable_job_audit_pkey'],
      [{ scope: 'acme', targets: ['job-7'] }, 'durable_job_audit_target'],
      [{ callId: 'call-7' }, 'durable_job_audit_call'],
    ] satisfies Array<[AuditFilter, string]>
  ).map(([filter, index]): Case => ({
    call: `audit of ${JSON.stringify(filter)}`,
    ask: ({ store }) => store.audit(filter, { after: null, limit: 50 }),
    index,
  })),
  { call: 'statistics', ask: ({ store }) => store.statistics(1, 4), index: 'durable_job_statistics_pkey' },
  {
    call: 'countBefore',
    ask: async on => on.store.countBefore(await aDueJob(on, { priority: -1 }), () => true, 1000),
    index: 'durable_job_claim',
  },
  { call: 'pause of a queue', ask: ({ jobs }) => jobs.queues.pause('exports'), index: 'durable_job_claim' },
  ...(
    [
      [{}, 'durable_job_claim'],
      [{ scope: 'acme' }, 'durable_job_pkey'],
      [{ scope: 'acme', recurringId: 'nightly', names: ['a'] }, 'durable_job_recurring'],
      [{ states: ['succeeded'], names: ['mail.send'] }, 'durable_job_finished'],
      [{ states: ['queued'], names: ['mail.send'] }, 'durable_job_claim'],
      [{ states: ['running'], names: ['mail.send'] }, 'durable_job_running'],
      [{ states: ['awaiting'], names: ['mail.send'] }, 'durable_job_awaiting'],
      [{ createdFrom: new Date(1), names: ['mail.send'] }, 'durable_job_listing'],
    ] satisfies Array<[JobFilter, string]>
  ).map(([filter, index]): Case => ({
    call: `count of ${JSON.stringify(filter)}`,
    ask: ({ store }) => store.countUpTo(filter, 100),
    index,
  })),
];

forEachDriver(driver => {
  // The plans of MySQL and MariaDB are tested in test/project/plans.
  if (isMysql(driver)) return;

  const log = new StatementLog();
  let on: TestJobs;
  beforeAll(async () => {
    on = await createJobs(driver, log.options);
    await fill(on);
  });
  afterAll(() => dropOrm(on.orm));

  describe('among thousands of finished, running, future and unknown jobs', () => {
    if (driver === 'postgresql') {
      test.each([
        ['settle', ({ store }, attempts) => store.settle(attempts.map(attempt => succeeded(attempt)))],
        [
          'progress',
          ({ store }, attempts) => store.progress(attempts.map(ref => ({ ...ref, value: 1, message: null }))),
        ],
        ['release', ({ store }, attempts) => store.release(attempts)],
        ['recover', ({ store }, attempts) => store.recover(attempts, { requeue: 'never', reason: 'shutdown' })],
      ] satisfies Array<[string, (on: TestJobs, attempts: readonly Attempt[]) => Promise<unknown>]>)(
        'the planner expects ten rows from the list of %s, instead of a hundred',
        async (_, ask) => {
          const attempts = [await aRunningJob(on), await aRunningJob(on)];

          const [statement] = (await log.of(() => ask(on, attempts))).filter(isQuery);

          expect((await postgresPlan(statement!)).expectedOfLists).toEqual([10]);
        },
      );

      test.each([
        ['all queues', null],
        ['500 queues', Array.from({ length: 500 }, (_, index) => `tenant-${index}`)],
      ])('the poll query for 1,000 definitions in %s stays below the JIT cost threshold', async (_, queues) => {
        const definitions = Array.from({ length: 1000 }, (_, index) => ({ name: `work-${index}`, version: '1' }));

        const [poll] = (await log.of(() => on.store.claim(aClaim({ definitions, queues })))).filter(isQuery);

        const [settings] = await on.orm.em.fork().execute('show jit_above_cost');
        expect((await postgresPlan(poll!)).cost).toBeLessThan(Number(settings!.jit_above_cost));
      });

      test.each([10, 500])('a claim of %i jobs of several lanes stays below the JIT cost threshold', async limit => {
        const lane = { queue: 'mail', name: 'mail.send', version: '1', count: 1 };
        const lanes = [0, 1, 2].map(priority => ({ ...lane, priority }));

        const [claim] = (await log.of(() => on.store.claim(aClaim({ lanes, limit })))).filter(isQuery);

        const [settings] = await on.orm.em.fork().execute('show jit_above_cost');
        expect((await postgresPlan(claim!)).cost).toBeLessThan(Number(settings!.jit_above_cost));
      });

      test('the statements that list lanes or their jobs stay below the JIT cost threshold', async () => {
        const list = async () => [await on.store.lanes(), await on.jobs.admin.list({}, { order: 'due', limit: 200 })];
        const statements = (await log.of(list)).filter(isQuery);

        const [settings] = await on.orm.em.fork().execute('show jit_above_cost');
        const costs = await Promise.all(statements.map(async statement => (await postgresPlan(statement)).cost));
        expect(Math.max(...costs)).toBeLessThan(Number(settings!.jit_above_cost));
      });

      test("a claim resumes its index scan at the previous claim's cursor and reads nothing before it", async () => {
        const claimOne = aClaim({ queues: ['places'], limit: 1 });
        await dueJobs(on, someSubmissions(3, { queue: 'places' }));
        let [last] = (await on.store.claim(claimOne)).attempts;

        for (const _ of ['second', 'third']) {
          const createdAt = (await stored(on, last!)).job!.created_at!;
          const [statement] = await log.of(async () => ([last] = (await on.store.claim(claimOne)).attempts));

          const { conditions } = await postgresPlan(statement!);
          const place = new RegExp(`ROW\\(next_run_at, created_at\\) >= ROW\\(.*\\D${createdAt}\\D`);
          expect(conditions).toContainEqual(expect.stringMatching(place));
        }
      });
    }

    test.each(['everything', 'job', 'nothing'] as const)(
      'a full batch that keeps %s is found by row id',
      async keep => {
        const attempts = await someRunningJobs(on, 500, { keep });

        const statements = await log.of(() =>
          on.store.settle(attempts.map(attempt => succeeded(attempt, { resultRef: null }))),
        );

        const plans = await Promise.all(statements.filter(isQuery).map(plan));
        expect(plans.flatMap(({ scans }) => scans)).toEqual([]);
        expect(plans.flatMap(({ indexes }) => indexes)).not.toContain('durable_job_running');
      },
    );

    test.each(cases)('$call finds its rows by index', async ({ ask, index = 'durable_job_pkey' }) => {
      const attempt = await aRunningJob(on);

      const statements = await log.of(() => ask(on, attempt));

      const plans = await Promise.all(statements.filter(isQuery).map(plan));
      expect(plans.flatMap(({ scans }) => scans)).toEqual([]);
      expect(plans.flatMap(({ indexes }) => indexes)).toContain(index);
    });
  });

  /** The tables that a statement would scan in full, and the indexes that it would use for the others. */
  async function plan(statement: string): Promise<{ scans: string[]; indexes: string[] }> {
    return driver === 'sqlite' ? sqlitePlan(statement) : postgresPlan(statement);
  }

  async function sqlitePlan(statement: string) {
    const rows = await on.orm.em.fork().execute(`explain query plan ${statement}`, [], 'all');
    const steps = rows.map(
      ({ detail }) => /^(SCAN|SEARCH) (\w+)(?: USING (?:COVERING )?INDEX (\w+))?/.exec(String(detail)) ?? [],
    );

    return {
      scans: steps.flatMap(([, how, table, index]) => {
        return how === 'SCAN' && index === undefined && (/^[jaed]$/.test(table!) || growing.test(table!))
          ? [table!]
          : [];
      }),
      indexes: unique(steps.flatMap(([, , , index]) => index?.replace(/^sqlite_autoindex_(\w+)_1$/, '$1_pkey') ?? [])),
    };
  }

  async function postgresPlan(statement: string) {
    const [row] = await on.orm.em.fork().execute(`explain (format json) ${statement}`, [], 'all');
    const nodes = nodesOf(Object.values(row!)[0]);

    return {
      scans: nodes
        .filter(node => node['Node Type'] === 'Seq Scan' && growing.test(node['Relation Name'] ?? ''))
        .map(node => node['Relation Name']!),
      indexes: unique(nodes.flatMap(node => node['Index Name'] ?? [])),
      expectedOfLists: nodes
        .filter(({ Plans = [] }) => Plans.some(below => below['Node Type'] === 'Function Scan'))
        .map(node => node['Plan Rows']),
      conditions: nodes.flatMap(node => node['Index Cond'] ?? []),
      cost: nodes[0]!['Total Cost'],
    };
  }
});

/** Thousands of rows that a claim of `mail.send` must not read, with up-to-date planner statistics. */
async function fill({ orm, driver }: TestJobs): Promise<void> {
  const em = orm.em.fork();
  const insert = (
    prefix: string,
    name: string,
    state: string,
    columns: { nextRunAt?: string; finishedAt?: string } = {},
  ) =>
    em.execute(
      `insert into durable_job (scope_hash, id, scope, name, version, payload, queue, priority, max_attempts, attempt_limit,
         next_run_at, state, attempt_count, failure_count, on_interrupt, progress, revision, created_at, finished_at,
         attempt_token, executor_id)
       with recursive n(i) as (select 1 union all select i + 1 from n where i < 4000)
       select '${'f'.repeat(64)}', '${prefix}-' || i, '', '${name}', '1', '{}', 'mail', i % 3, 10, 10,
         ${columns.nextRunAt ?? '1'}, '${state}', 1, 0, 'hold', 0, 1, i, ${columns.finishedAt ?? 'null'},
         ${state === 'running' ? `'token-' || i, 'executor-' || (i % 50 + 100)` : 'null, null'} from n`,
    );

  if (driver === 'postgresql') {
    // Autovacuum would change the statistics, and with them the plans, at an arbitrary point of the run.
    await em.execute('alter table durable_job set (autovacuum_enabled = off)');
  }
  await insert('finished', 'mail.send', 'succeeded', { finishedAt: 'i' });
  await insert('running', 'mail.send', 'running');
  await insert('future', 'mail.send', 'queued', { nextRunAt: '9000000000000000 + i' });
  await insert('unknown', 'nobody.knows', 'queued');
  await em.execute(
    `insert into durable_job_attempt (scope_hash, job_id, ordinal, token, executor_id, state, progress, started_at, ended_at)
     select scope_hash, id, 1, id, 'executor-0', 'succeeded', 100, 1, 2 from durable_job`,
  );
  await em.execute(
    `insert into durable_job_dependency (scope_hash, job_id, parent_id)
     select scope_hash, id, 'future-' || substr(id, 10) from durable_job where id like 'finished-%'`,
  );
  await em.execute(
    `insert into durable_job_audit (id, at, actor, action, scope_hash, scope, target, call_id)
     select id, 1, 'ann', 'cancel', scope_hash, '', 'job-' || substr(id, 10), case when id like '%1' then 'call-' || substr(id, 10) end
     from durable_job where id like 'finished-%'`,
  );
  await em.execute(
    `insert into durable_job_statistics (since, executor_id, numbers)
     select created_at, 'executor-1', '[]' from durable_job where id like 'finished-%'`,
  );
  await em.execute('analyze');
}

/** Queues and executors are a handful of rows. */
const growing = /^durable_job(_attempt|_dependency|_audit|_statistics)?$/;

/** Excludes one-time queries about the database itself. */
function isQuery(statement: string): boolean {
  return /^(with|select|update|insert|delete)\b/i.test(statement) && !/current_setting|pg_namespace/.test(statement);
}

interface PlanNode {
  readonly 'Node Type': string;
  readonly 'Relation Name'?: string;
  readonly 'Index Name'?: string;
  readonly 'Index Cond'?: string;
  readonly 'Plan Rows': number;
  readonly 'Total Cost': number;
  readonly Plans?: readonly PlanNode[];
}

function nodesOf(value: unknown): PlanNode[] {
  if (typeof value !== 'object' || value === null) return [];
  const below = Object.values(value).flatMap(nodesOf);

  return 'Node Type' in value ? [value as PlanNode, ...below] : below;
}

function unique(names: readonly string[]): string[] {
  return [...new Set(names)].sort();
}
