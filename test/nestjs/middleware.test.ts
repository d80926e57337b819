import { afterEach, describe, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/core';
import { defineJob, Jobs, type JobMiddleware } from '../../src/index.ts';
import { HandleJob, handlersOf, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { charge, decorate, openShop } from './shop.ts';

const shop = openShop();

class Billing {
  charge(): void {}
}
decorate(Billing, 'charge', HandleJob(charge));

describe("`handlersOf()` carries the module's middleware", () => {
  const seen: string[] = [];
  const [first, second, own] = ['first', 'second', 'own'].map(
    (name): JobMiddleware<EntityManager> =>
      (_, next) => (seen.push(name), next()),
  ) as [JobMiddleware<EntityManager>, JobMiddleware<EntityManager>, JobMiddleware<EntityManager>];
  afterEach(() => void seen.splice(0));

  async function withJob(executor: NonNullable<JobsModuleOptions['executor']> = { middleware: [first, second] }) {
    const app = await shop.start([Billing], { start: false, executor });
    const jobs = app.get(Jobs);
    await jobs.submit(charge.create({ orderId: 'a' }));

    return { jobs, handlers: handlersOf(app) };
  }

  test('into an executor, around its own', async () => {
    const { jobs, handlers } = await withJob();
    await jobs.executor({ handlers, middleware: [own] }).runUntilIdle();

    expect(seen).toEqual(['first', 'second', 'own']);
  });

  test('into a drain, where a function that is passed again runs once', async () => {
    const { jobs, handlers } = await withJob();
    await testJobs(jobs).drain({ handlers, middleware: [first, own] });

    expect(seen).toEqual(['first', 'second', 'own']);
  });

  test('in the order of a call that passes all of it again', async () => {
    const { jobs, handlers } = await withJob();
    await testJobs(jobs).drain({ handlers, middleware: [own, first, second] });

    expect(seen).toEqual(['own', 'first', 'second']);
  });

  test("of the executor that serves the job's queue", async () => {
    const { jobs, handlers } = await withJob([
      { queues: { mail: 1 }, middleware: [first] },
      { queues: ['default'], middleware: [second] },
    ]);
    await testJobs(jobs).drain({ handlers });

    expect(seen).toEqual(['second']);
  });

  test('only for its own handlers', async () => {
    const { jobs, handlers } = await withJob();
    const other = defineJob()({ name: 'other' });
    await jobs.submit(other.create({}));
    const drained = await testJobs(jobs).drain({ handlers: [...handlers, jobs.handler(other, () => {})] });

    expect([drained.succeeded, seen]).toEqual([2, ['first', 'second']]);
  });
});
