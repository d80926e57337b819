import { describe, expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { defineJob } from '../../../src/index.ts';
import { jobIds, useHost } from '../../adapter/staging/host.ts';
import { forEachConcurrentDriver } from '../../support/concurrent-drivers.ts';

const sync = defineJob<{ text: string }>()({ name: 'sync' });
const syncOf = (id: string, key = 'k', text = '') => sync.create({ text }, { id, dedupe: { key } });

forEachConcurrentDriver(driver => {
  const host = useHost(driver);
  // InnoDB's SERIALIZABLE locks what it reads, so it has no old snapshots.
  const levels = [IsolationLevel.REPEATABLE_READ, ...(driver === 'postgresql' ? [IsolationLevel.SERIALIZABLE] : [])];

  async function runAll() {
    const texts: string[] = [];
    const handler = host.jobs.handler(sync, async job => void texts.push(job.payload.text));
    await host.jobs.executor({ handlers: [handler] }).runUntilIdle();

    return texts;
  }

  describe.each(levels)('at %s', isolationLevel => {
    async function stageAfter(change: () => Promise<unknown>, submissions: Array<ReturnType<typeof syncOf>>) {
      await host.jobs.submit([syncOf('old'), syncOf('other', 'other')]);
      const em = host.orm.em.fork();
      await em.begin({ isolationLevel });
      await em.execute('select 1 from durable_job');
      await change();

      const results = await host.jobs.stage(em, submissions).finally(() => em.commit());
      return results.map(({ job, created }) => (created ? 'created' : job.id));
    }

    test('a job is enqueued if its duplicate has finished since the snapshot', async () => {
      const text = `'); $$ \\ ? $1 "é" 😀`;

      expect(await stageAfter(runAll, [syncOf('new', 'k', text), syncOf('again')])).toEqual(['created', 'new']);
      expect(await runAll()).toEqual([text]);
    });

    test('a key that another job has taken since stays deduplicated, and the transaction commits', async () => {
      const change = () => runAll().then(() => host.jobs.submit(syncOf('later')));

      await stageAfter(change, [syncOf('new'), syncOf('other-new', 'other')]);

      expect((await jobIds(host)).sort()).toEqual(['later', 'old', 'other', 'other-new']);
    });

    test('a duplicate that has changed but not finished is returned', async () => {
      const change = () => host.orm.em.fork().execute("update durable_job set priority = 1 where id = 'old'");

      expect(await stageAfter(change, [syncOf('new')])).toEqual(['old']);
    });
  });
});
