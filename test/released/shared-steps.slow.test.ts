// Version 1.6 suspends jobs of `defineJob({ steps })` on its own schema. After the migrations, `defineWorkflow()` resumes them.
import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import * as library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import { testIf } from '../support/describe-with.ts';
import { dbNameOf, drivers, dropOrm, openOrm, type TestOrm } from '../support/orm.ts';
import { createTrailTable, Trail, trailSchema } from '../support/trail.entity.ts';
import { spawnApp } from './remote-app.ts';
import { appOf, stops, type App } from './shared-steps-app.ts';

/** The last release with shared steps, 1.6.0. */
const release = { commit: '7817c9d6', lastMigration: 'Migration20261130000011_durable_inbox_content' };
const test = testIf(hasCommit(release.commit));
/** After the retries and sleeps of an hour, and before the timeouts of a day. */
const clock = { now: () => (Date.now() + 2 * 3_600_000) * 1000 };
const beforeWaits = 'open charge book line-1 line-2 line-3';
const writtenAtFailure: Partial<Record<string, string>> = {
  step: 'open charge',
  transaction: 'open charge',
  page: 'open charge book line-1',
};

describe.each(drivers)('on %s', driver => {
  describe.each(['shared', 'legacy'] as const)("a job that 1.6 has suspended with `entities: '%s'`", mode => {
    const log = new Log();
    const left = new Map<string, unknown>();
    let orm: TestOrm;
    let current: App;
    let suspended: Record<string, string>;
    let finished: Record<string, string>;

    beforeAll(async () => {
      const host = await hostWithList(driver, { file: true });
      await host.migrator.up({ to: release.lastMigration });
      await host.em.execute(createTrailTable);
      orm = await openOrm(driver, [...library.jobEntities, trailSchema], { dbName: dbNameOf(host) });
      await suspendJobs();
      suspended = await trails();

      await host.migrator.up();
      current = appOf(library, new library.Jobs({ orm, clock, logger: log, notifications: false }));
      for (const id of ['signal', 'outside']) await current.decide('workflow', id);
      await current.run('workflow');
      finished = await trails();
    });
    afterAll(() => dropOrm(orm));

    test.each(stops)('at a %s finishes as a workflow, with each write once', async stop => {
      const lastErrorMessage = stop in writtenAtFailure ? `Error: A planned failure in a ${stop}.` : null;
      expect(left.get(stop)).toMatchObject({ state: 'queued', lastErrorMessage });
      expect(suspended[stop]).toBe(writtenAtFailure[stop] ?? beforeWaits);

      expect(await current.get(stop)).toMatchObject({
        state: 'succeeded',
        result: ['ch-1', stop.endsWith('signal') ? 'approved' : null, 2, ['1', '2']],
      });
      expect(finished).toMatchObject({
        [stop]: `${beforeWaits} close`,
        [`${stop}/1`]: 'label',
        [`${stop}/2`]: 'label',
      });
    });

    test('fails with a StepError before any write, if it loads an entity outside its steps', async () => {
      expect(suspended.outside).toBe(beforeWaits);

      expect(await current.get('outside')).toMatchObject({
        state: 'failed',
        lastErrorMessage: expect.stringMatching(/^StepError: .* loaded or created outside the steps/),
      });
      expect(finished.outside).toBe(suspended.outside);
    });

    test('causes no warning', () => {
      expect(log.troubles).toEqual([]);
    });

    async function suspendJobs(): Promise<void> {
      const [old, child] = spawnApp<App>('shared-steps-app.ts', release.commit, driver, orm);
      await orm.em.fork().insertMany(
        Trail,
        [...stops, 'outside'].map(id => ({ id, entries: 'open' })),
      );

      try {
        for (const stop of stops) await old.submit(mode, stop, { stop });
        await old.submit(mode, 'outside', { stop: 'signal', loadsOutsideSteps: true });
        await old.run(mode);
        await old.decide(mode, 'sent-signal');
        for (const stop of stops) left.set(stop, await old.get(stop));
      } finally {
        await child.kill();
      }
    }

    async function trails(): Promise<Record<string, string>> {
      return Object.fromEntries((await orm.em.fork().findAll(Trail)).map(({ id, entries }) => [id, entries]));
    }
  });
});
