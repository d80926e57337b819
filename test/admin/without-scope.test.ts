import { expect, test } from '@jest/globals';
import { AmbientTransactionError } from '../../src/core/basics/errors.ts';
import type { JobsById } from '../../src/admin/control.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const later = new Date('2031-01-01T00:00:00Z');

type AnyJobs = JobsById & Pick<Jobs, 'submit'> & { scope(scope: string): JobsById };

/** Without `in`, which needs a transaction. */
async function useAll(jobs: AnyJobs) {
  await jobs.submit([
    aSubmission({ id: 'a', notBefore: later }),
    aSubmission({ id: 'a', scope: 'acme', notBefore: later }),
  ]);

  expect(await jobs.runNow('a')).toBe('due');
  expect(await jobs.cancel('a', { reason: 'withdrawn', actor: 'ann' })).toBe('cancelled');
  expect(await jobs.wait('a', { timeout: '1m' })).toMatchObject({ state: 'cancelled', cancelReason: 'withdrawn' });
  expect(await jobs.retry('a', { at: later })).toBe('queued');
  expect(await jobs.whyWaiting('a')).toMatchObject({ reason: 'due_later' });
  expect(await jobs.resurrect('a')).toBe('not_finished');
  expect(await jobs.markSucceeded('a')).toBe('not_finished');
  expect(await jobs.attempts('a')).toEqual([]);
  expect(await jobs.family('a')).toMatchObject({ jobs: [{ scope: '', id: 'a' }] });
  expect(await jobs.get('a')).toMatchObject({ scope: '', state: 'queued' });
  expect(await jobs.scope('acme').get('a')).toMatchObject({ revision: 1 });
}

forEachDriver(driver => {
  const on = useJobs(driver);

  test('an application without scopes controls its jobs by their ids, and reaches no other scope', async () => {
    await useAll(on.jobs);
  });

  test('jobs without a scope can be controlled in a transaction', async () => {
    await on.orm.em.fork().transactional(async em => {
      await on.jobs.stage(em, aSubmission({ id: 'a' }));

      expect(await on.jobs.in(em).cancel('a')).toBe('cancelled');
      await expect(on.jobs.cancel('a')).rejects.toThrow(AmbientTransactionError);
    });

    expect(await on.jobs.get('a')).toMatchObject({ state: 'cancelled' });
  });
});

test('jobs without a scope can be controlled in memory', async () => {
  await useAll(new MemoryJobs());
});
