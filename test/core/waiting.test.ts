import { expect, jest, test } from '@jest/globals';

test('a submit completes even if fake timers were installed when the library was loaded', async () => {
  jest.useFakeTimers();
  const { defineJob } = await import('../../src/core/job/define-job.ts');
  const { jobEntities } = await import('../../src/entities/index.ts');
  const { Jobs } = await import('../../src/jobs.ts');
  jest.useRealTimers();
  const { createOrm, dropOrm } = await import('../support/orm.ts');
  const orm = await createOrm('sqlite', [...jobEntities]);

  const { created } = await new Jobs({ orm }).submit(defineJob<null>()({ name: 'a' }).create(null));
  await dropOrm(orm);

  expect(created).toBe(true);
});
