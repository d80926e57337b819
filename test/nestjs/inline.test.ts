import { execFile } from 'node:child_process';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { defineJob, Jobs, type JobOf } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { decorate, openShop, receipt } from './shop.ts';

const shop = openShop();

test('concurrent requests answer after the methods of their jobs have run', async () => {
  const sent: string[] = [];
  class Receipts {
    send(job: JobOf<typeof receipt>): void {
      sent.push(job.payload.orderId);
    }
  }
  decorate(Receipts, 'send', HandleJob(receipt));
  const module = await shop.compile({ providers: [Receipts] });
  const jobs = module.get(Jobs);
  using _ = testJobs(jobs).inline({ handlers: handlersOf(module) });
  const { em } = shop.orm;
  await using server = createServer(({ url: orderId = '' }, response) => {
    void RequestContext.create(em, async () => {
      await em.transactional(() => jobs.stage(em, receipt.create({ orderId })));
      response.end(String(sent.includes(orderId)));
    });
  });
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve));
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const answers = await Promise.all([1, 2, 3].map(async id => (await fetch(`${origin}/${id}`)).text()));

  expect(answers).toEqual(['true', 'true', 'true']);
});

test.each([
  ['today', undefined],
  ['a time in the past', new Date('2020-01-01')],
])('a schedule counts from the start of a kit whose clock shows %s', async (_, time) => {
  class Reports {
    run(): void {}
  }
  decorate(Reports, 'run', HandleJob(defineJob<object>()({ name: 'report' }), { cron: '0 9 * * *' }));
  const module = await shop.compile({ providers: [Reports] });
  await shop.orm.em.fork().execute('delete from durable_recurring_job');
  const kit = testJobs(module.get(Jobs));

  if (time !== undefined) kit.clock.set(time);
  kit.clock.advance('1d');

  expect(await kit.drain({ handlers: handlersOf(module) })).toEqual({ succeeded: 1, failed: 0 });
});

test("by default a handler's error is an uncaught exception, and the application's call succeeds", async () => {
  const source = (path: string) => JSON.stringify(new URL(`../../src/${path}`, import.meta.url).href);
  const program = `
    import { defineJob } from ${source('core/job/define-job.ts')};
    import { MemoryJobs } from ${source('memory/index.ts')};
    import { testJobs } from ${source('testing/index.ts')};
    const [jobs, job] = [new MemoryJobs(), defineJob()({ name: 'job' })];
    process.on('uncaughtException', error => console.log(error.message));
    testJobs(jobs).inline({ handlers: [jobs.handler(job, () => { throw new Error('declined'); })] });
    await jobs.submit(job.create({}));
    console.log('submitted');`;

  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);

  expect(stdout).toBe('declined\nsubmitted\n');
});
