import { expect, test } from '@jest/globals';
import { ManualClock } from '../../src/conformance/index.ts';
import { registerHandler } from '../../src/core/attempts/handler.ts';
import { defineJob, Executor } from '../../src/index.ts';
import { memoryHost } from './support/memory-host.ts';

const mail = defineJob<null>()({ name: 'mail', limit: { concurrency: 1 } });
const handlers = [registerHandler(mail, () => {})];

test('an executor runs jobs on a host that the application has assembled', async () => {
  const host = memoryHost(new ManualClock());
  await host.store.submit([mail.create(null, { id: 'a' })]);

  await new Executor(host, handlers, { lease: false }).runUntilIdle();

  expect(await host.store.get({ scope: '', id: 'a' })).toMatchObject({ state: 'succeeded' });
});

test.each([
  ['store', 'steps'],
  ['store', 'expireLane'],
  ['recurring', 'fireAll'],
  ['environment', 'stepMode'],
] as const)('a host whose %s lacks `%s`, as one for version 1.6 may, is refused', (part, member) => {
  const host = memoryHost(new ManualClock());
  Object.assign(host[part], { [member]: undefined });

  expect(() => new Executor(host, handlers)).toThrow(
    expect.objectContaining({
      option: `${part}.${member}`,
      message: expect.stringContaining('`mikro-orm-jobs/store`'),
    }),
  );
});
