import { expect, test } from '@jest/globals';
import { defineJob, Jobs, type JobOf } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { decorate, openShop } from './shop.ts';

const shop = openShop();
const greet = defineJob<string>()({ name: 'greet' });

class Greetings {
  send(job: JobOf<typeof greet>): void {
    job.log(`greeted ${job.payload}`);
  }
}
decorate(Greetings, 'send', HandleJob(greet));

test('a decorated method can log', async () => {
  const module = await shop.compile({ providers: [Greetings] }, { executor: false });
  const jobs = module.get(Jobs);
  const { job } = await jobs.submit(greet.create('customer 42'));
  await jobs.executor({ handlers: handlersOf(module) }).runUntilIdle();

  expect(await jobs.logs(job.id)).toMatchObject([{ attempt: 1, message: 'greeted customer 42' }]);
});
