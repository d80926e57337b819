import { describe, expect, test } from '@jest/globals';
import { transactionalBatch, type Jobs } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { forEachDriver } from '../../support/orm.ts';
import { fail, useApplication } from '../../unit-of-work/application.ts';
import { book, numbers } from './support.ts';

forEachDriver(driver => {
  const app = useApplication(driver);
  const later = () => book.create({ n: 0 }, { delay: '1h' });

  describe.each<[string, (jobs: Pick<Jobs, 'stage' | 'stageAndFlush'>) => Promise<unknown>]>([
    ['the global EntityManager', app.chargeFee],
    ['@EnsureRequestContext()', () => app.decorated('EnsureRequestContext', app.chargeFee)],
    ['@Transactional()', () => app.decorated('Transactional', app.chargeFee)],
    ['stage()', jobs => jobs.stage(app.em, later())],
    ['stageAndFlush()', jobs => jobs.stageAndFlush(app.em, later())],
  ])('a service with %s that outlives a shared transaction', (name, write) => {
    test.each(['an error', 'splitAfter'])('cannot write after %s', async cause => {
      const jobs = app.jobs();
      const resumed = latch();
      let late: Promise<unknown> | undefined;
      const run = transactionalBatch(cause === 'splitAfter' ? { splitAfter: 300 } : {}, (_, { length }) => {
        if (length === 1) return write(jobs);
        late = resumed.opened.then(() => write(jobs));
        return cause === 'splitAfter' ? late : Promise.all([late, fail()]);
      });
      await jobs.submit(numbers(2).map(n => book.create({ n })));

      const { succeeded } = await jobs.executor({ handlers: [jobs.handler(book, run)] }).runUntilIdle();
      resumed.open();

      await expect(late).rejects.toThrow();
      expect([succeeded, await app.amounts()]).toEqual([2, name.startsWith('stage') ? 'x0 y0' : 'x2 y2']);
    });
  });
});
