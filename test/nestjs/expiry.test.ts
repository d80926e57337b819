import { expect, test } from '@jest/globals';
import { defineJob, Jobs } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { decorate, openShop } from './shop.ts';

const shop = openShop();
const sendCode = defineJob<null>()({ name: 'code.send', expiresAfter: '1h' });

class Codes {
  send(): void {}
}
decorate(Codes, 'send', HandleJob(sendCode));

test('the late jobs of a decorated method expire', async () => {
  const module = await shop.compile({ providers: [Codes] }, { executor: false });
  const jobs = module.get(Jobs);
  await jobs.submit([sendCode.create(null), sendCode.create(null, { notBefore: new Date(0) })]);

  expect(await jobs.executor({ handlers: handlersOf(module) }).runUntilIdle()).toMatchObject({
    succeeded: 1,
    failed: 1,
  });
});
