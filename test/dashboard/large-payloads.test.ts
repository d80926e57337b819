import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { textOf, Visitor } from './support/visitor.ts';

const mail = defineJob<object>()({ name: 'mail' });

forEachDriver(driver => {
  const on = useJobs(driver);
  // With a function, the pages leave no masked rows in the cache that the CLI would use.
  const visitor = new Visitor(on, { redact: () => false });
  const read = async (page: string) => textOf((await visitor.get({ page })).text);
  const failed = (id: string, bytes: number, error: string) => {
    const options = { id, subject: `invoice:${id}`, metadata: { plan: 'gold' } };
    return failJob(on, mail.create({ password: 'hunter22', file: 'x'.repeat(bytes) }, options), { error });
  };

  test('the errors of large jobs are masked in lists and groups', async () => {
    await failed('a', 150_000, 'TypeError: login with hunter22 failed');
    await failed('b', 150_000, 'TypeError: mailbox is full');

    for (const page of ['jobs', 'failed']) {
      const text = await read(page);
      expect(text).toContain('login with ‹hidden› failed');
      expect(text).toContain('mailbox is full');
    }
  });

  test("beyond a page's budget a row says that it is reduced, and the CLI still reads everything", async () => {
    for (const id of 'abcdefghijk') await failed(id, 990_000, `TypeError: ${id} refused hunter22`);

    for (const page of ['jobs', 'failed']) {
      const text = await read(page);
      expect(text.match(/refused ‹hidden›/g)).toHaveLength(10);
      expect(text).toContain('TypeError ‹hidden in this list›');
      expect(text.includes('Open the job for its full details')).toBe(page === 'jobs');
    }
    const whole = { metadata: { plan: 'gold' }, lastErrorMessage: expect.stringContaining('refused ‹hidden›') };
    expect(JSON.parse((await new Operator(on).types('list', '--json')).out)).toMatchObject({
      jobs: Array(11).fill({ ...whole, subject: expect.stringContaining('invoice:') }),
    });
  });
});
