import { beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { AmbientTransactionError } from '../../src/core/basics/errors.ts';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';

const mail = defineJob<{ to: string }>()({ name: 'mail', maxAttempts: 1 });
const tables = ['durable_job', 'durable_job_attempt', 'durable_job_dependency'];

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  const of = (scope: string) => jobs().scope(scope);
  const submit = (scope: string, id: string, after: readonly string[] = []) => {
    const parents = after.map(parent => ({ scope, id: parent }));
    return jobs().submit(mail.create({ to: 'ada@example.org' }, { scope, id, after: parents }));
  };

  /** In `ada` and `bob`: one of each finished state, one that runs, one that is queued, and one that waits for it. */
  beforeEach(async () => {
    await jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    for (const scope of ['ada', 'bob']) {
      for (const id of ['succeeded', 'failed', 'interrupted', 'running']) await submit(scope, id);
      await submit(scope, 'cancelled', ['failed']);
      await submit(scope, 'queued');
      await submit(scope, 'awaiting', ['queued']);
      for (const outcome of ['succeeded', 'failed', 'interrupted'] as const) {
        const attempt = { ...(await start(scope, outcome)), progress: null };
        const why = { failureReason: 'timeout', error: 'ada@example.org is away' } as const;
        await jobs().store.settle([
          outcome === 'succeeded' ? { ...attempt, outcome, resultRef: 'ada' } : { ...attempt, outcome, ...why },
        ]);
      }
      await start(scope, 'running');
    }
  });

  test("a purge deletes a scope's finished jobs in every state, with all related rows", async () => {
    const before = await rowsOf('bob');

    expect(await of('ada').purge({}, { limit: 'all', actor: 'ann' })).toEqual({ matched: 4, affected: 4 });

    expect((await of('ada').list()).jobs.map(({ id }) => id).sort()).toEqual(['awaiting', 'queued', 'running']);
    expect(await rowsOf('ada')).toEqual([3, 1, 1]);
    expect(await rowsOf('bob')).toEqual(before);
    expect(hosts[0]!.log.of('jobs_purged')).toMatchObject([{ scope: 'ada', actor: 'ann', purged: 4 }]);
  });

  test('a purge preview only counts', async () => {
    const before = await rowsOf('ada');

    expect(await of('ada').purge({}, { limit: 'all', preview: true })).toEqual({ matched: 4, affected: 4 });

    expect(await rowsOf('ada')).toEqual(before);
    expect(hosts[0]!.log.of('jobs_purged')).toEqual([]);
  });

  test('a purge deletes only finished jobs that match its filter', async () => {
    expect(await of('ada').purge({ states: ['queued', 'running', 'awaiting'] }, { limit: 9 })).toEqual({ matched: 0, affected: 0 });
    expect(await of('ada').purge({ states: ['queued', 'failed'] }, { limit: 9 })).toEqual({ matched: 1, affected: 1 });
    expect(await of('ada').purge({ names: ['other'] }, { limit: 9 })).toEqual({ matched: 0, affected: 0 });
    expect(await of('ada').purge({}, { limit: 1 })).toMatchObject({ affected: 1 });
    expect((await of('ada').counts()).total).toBe(5);
  }); // prettier-ignore

  test('a purge keeps a job that another job waits for', async () => {
    await submit('ada', 'child', ['interrupted']);

    expect(await of('ada').purge({}, { limit: 'all' })).toEqual({ matched: 4, affected: 3 });

    expect(await of('ada').get('interrupted')).not.toBeNull();
    expect(await of('ada').get('child')).toMatchObject({ state: 'awaiting' });
  });

  test('a purge leaves nothing of a scope whose jobs were all cancelled first', async () => {
    const why = { reason: 'the account is closed', actor: 'ann' };
    expect(await of('ada').cancelAll({}, { limit: 'all', ...why, preview: true })).toEqual({ matched: 3, affected: 3 });
    expect(await of('ada').cancelAll({}, { limit: 'all', ...why })).toMatchObject({ matched: 3 });
    expect(await of('ada').get('running')).toMatchObject({ state: 'running', cancelReason: why.reason, changedBy: 'ann' });
    const running = (await jobs().store.running({ limit: 9 })).find(({ scope }) => scope === 'ada')!;
    await jobs().store.settle([{ ...running, progress: null, outcome: 'succeeded', resultRef: null }]);

    await of('ada').purge({}, { limit: 'all' });

    expect(await rowsOf('ada')).toEqual([0, 0, 0]);
    expect((await of('bob').counts()).byState).toMatchObject({ queued: 1, awaiting: 1, running: 1, cancelled: 1 });
  }); // prettier-ignore

  test('neither a purge nor its preview can be called in a transaction', async () => {
    await hosts[0]!.orm.em.fork().transactional(async () => {
      await expect(of('ada').purge({}, { limit: 1 })).rejects.toThrow(AmbientTransactionError);
      await expect(of('ada').cancelAll({}, { limit: 1 })).rejects.toThrow(AmbientTransactionError);
    });
  });

  async function start(scope: string, id: string) {
    return (await jobs().store.tryStart({ scope, id }, 'e'))!;
  }

  /** Counts the rows of the scope's jobs, attempts and dependencies. */
  async function rowsOf(scope: string): Promise<number[]> {
    const em = hosts[0]!.orm.em.fork();
    const hash = scopeHash(scope);
    const counts: number[] = [];
    for (const table of tables) {
      const [row] = await em.execute<[{ count: unknown }]>(`select count(*) as count from ${table} where scope_hash = '${hash}'`);
      counts.push(Number(row.count));
    }
    return counts;
  } // prettier-ignore
});
