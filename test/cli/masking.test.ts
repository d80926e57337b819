import { beforeEach, expect, test } from '@jest/globals';
import { defineJob, PermanentError } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);
const logIn = defineJob<{ password: string; note?: string }>()({ name: 'log-in' });
const [original, edited] = ['old-horse-battery', 'new-staple-lantern'];

beforeEach(async () => {
  const handler = on.jobs.handler(logIn, () => {
    throw new PermanentError(`${original} and ${edited} were refused`);
  });
  const run = () => on.jobs.executor({ lease: false, handlers: [handler] }).runUntilIdle();
  const options = { id: 'a', subject: `user:${original}`, metadata: { via: original } };

  await on.jobs.submit(logIn.create({ password: original }, options));
  await run();
  await on.jobs.resurrect('a', { repaired: logIn.create({ password: edited, note: 'second try' }) });
  await run();
});

test.each([
  ['list'], ['list --json'], ['find refused'], ['show a'], ['show a --json'], ['retry --attempts new --name log-in'], ['cancel a b'],
])('`%s` masks the secrets of the original and of the edited payload', async command => {
  const { out, err } = await operator.types(...command.split(' '));

  expect(out).toContain('‹hidden› and ‹hidden› were refused');
  expect(out + err).not.toMatch(new RegExp(`${original}|${edited}`));
}); // prettier-ignore

test('show prints the edited payload, also as `payload` in --json', async () => {
  const { job } = JSON.parse((await operator.types('show', 'a', '--json')).out) as { job: Record<string, string> };

  expect((await operator.types('show', 'a')).out).toContain('second try');
  expect([job.payload, job.repairedPayload].map(text => text!.includes('second try'))).toEqual([true, true]);
});
