import { expect, jest, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { AsyncLocalStorage } from 'node:async_hooks';
import { AsyncVariable } from '../../src/core/loops/async-context.ts';
import { defineJob } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const limited = defineJob()({ name: 'limited', timeout: '1m' });

async function storagesOf(work: () => Promise<unknown>): Promise<unknown[]> {
  const run = jest.spyOn(AsyncLocalStorage.prototype, 'run');
  try {
    await work();
    return [...new Set(run.mock.contexts)];
  } finally {
    run.mockRestore();
  }
}

forEachDriver(driver => {
  const on = useJobs(driver);

  // Each `run()` copies the async context, with every storage that it has entered.
  test("a job with a timeout enters only MikroORM's storages and the library's shared one", async () => {
    const { orm, jobs } = on;
    const request = async () => RequestContext.create(orm.em, () => orm.em.transactional(em => em.flush()));
    const known = await storagesOf(() => new AsyncVariable().run(true, request));
    await jobs.submit(limited.create({}, { id: 'a' }));
    const executor = jobs.executor({ handlers: [jobs.handler(limited, job => job.transactional(async () => {}))] });

    const entered = await storagesOf(() => executor.runUntilIdle());

    expect(await jobs.get('a')).toMatchObject({ state: 'succeeded' });
    expect(entered.filter(storage => !known.includes(storage))).toHaveLength(0);
  });
});
