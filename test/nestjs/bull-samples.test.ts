import { expect, test } from '@jest/globals';
import { Injectable, type Type } from '@nestjs/common';
import { defineJob, Jobs, type JobDefinition } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { openShop } from './shop.ts';

const shop = openShop();

test("the port of Bull 4's decorators reports a failure once, after the last attempt", async () => {
  const calls: string[] = [];
  const { Mails, welcome } = await runSample<{ Mails: Type; welcome: JobDefinition<{ to: string }> }>(
    sampleWith('docs/migrating-from-bullmq.md', '@OnQueueFailed'),
    {
      defineAppJob: defineJob.withDefaults({ maxAttempts: 2, retry: { base: 0 } }),
      Injectable,
      HandleJob,
      mailer: { send: (to: string) => (calls.push(`send ${to}`), Promise.reject(new Error('unavailable'))) },
      console: { log: (to: string) => calls.push(`failed ${to}`) },
    },
    '{ Mails, welcome }',
  );
  const module = await shop.compile({ providers: [Mails] }, { start: false });
  await module.init();
  const kit = testJobs(module.get(Jobs));

  await module.get(Jobs).submit(welcome.create({ to: 'ada' }));
  await kit.drain({ handlers: handlersOf(module) });

  expect(calls).toEqual(['send ada', 'send ada', 'failed ada']);
});
