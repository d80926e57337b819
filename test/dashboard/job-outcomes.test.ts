import { describe, expect, test } from '@jest/globals';
import { defineJob, type Submission } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const charge = defineJob<{ apiKey: string }, object>()({ name: 'card.charge', result: true });
const apologize = defineJob<{ apiKey: string }>()({ name: 'order.apologize' });
const ship = defineJob<{ apiKey: string }>()({ name: 'order.ship', retry: false, onFailure: apologize });
const payload = { apiKey: 'sk-12345678' };

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  const operator = new Operator(on);
  const page = { page: 'job', scope: 'acme', id: 'a' };
  const key = { scope: 'acme', id: 'a' };

  async function run(submission: Submission): Promise<void> {
    const { jobs } = on;
    const executor = jobs.executor({
      lease: false,
      handlers: [
        jobs.handler(charge, ({ payload: { apiKey } }) => ({
          total: 1250,
          token: 'tok-abcd',
          paidWith: `key ${apiKey}`,
          byKey: { [apiKey]: { secret: 'abcd' } },
        })),
        jobs.handler(ship, job => Promise.reject(new Error(`${job.payload.apiKey} was refused`))),
      ],
    });
    await jobs.submit(submission);
    await executor.start();
    await until(async () => (await jobs.scope('acme').get('a'))!.finishedAt !== null);
    await executor.stop();
  }

  async function everyOutputOf(id: string): Promise<string[]> {
    return [
      textOf((await visitor.get({ ...page, id })).text),
      (await operator.types('show', id)).out,
      (await operator.types('show', id, '--json')).out,
    ];
  }

  describe('a result', () => {
    test("is shown without its secrets and the payload's", async () => {
      await run(charge.create(payload, key));

      for (const output of await everyOutputOf('a')) {
        expect(output).toMatch(/1250.*‹hidden \/token›.*key ‹hidden›/s);
        expect(output).not.toMatch(/tok-abcd|sk-12345678/);
      }
    });

    test('follows the option redact, and the scopes of the user', async () => {
      await run(charge.create(payload, key));
      const shownWith = async (redact: 'all' | 'none' | ((path: string) => boolean)) => {
        return textOf((await new Visitor(on, { redact }).get(page)).text);
      };

      expect(await shownWith('all')).toContain('result, log and error messages require the permission');
      expect(await shownWith('none')).toMatch(/tok-abcd.*key sk-12345678/);
      expect(await shownWith(path => path === '/total')).toContain('"total": "‹hidden /total›"');
      expect((await visitor.get(page, { ...everything, scopes: ['globex'] })).status).toBe(404);
    });
  });

  test('a failure job names the job that failed and its error, without secrets', async () => {
    await run(ship.create(payload, key));
    const { id } = (await on.jobs.admin.list({ names: [apologize.name] })).jobs[0]!;

    expect((await visitor.get({ ...page, id })).text).toContain('href="?page=job&#38;scope=acme&#38;id=a"');
    for (const output of await everyOutputOf(id)) {
      expect(output).toMatch(/order\.ship.*Error: ‹hidden› was refused/s);
      expect(output).not.toContain('sk-12345678');
    }
  });

  test('a job that waits for its dedupe key shows the key, and links to the holder', async () => {
    const options = { scope: 'acme', dedupe: { key: `user-7 ${payload.apiKey}`, while: 'waiting' } } as const;
    const { job: holder } = await on.jobs.submit(charge.create(payload, options));
    await on.store.tryStart(holder, 'executor-1');
    const { job } = await on.jobs.submit(charge.create(payload, options));

    expect((await visitor.get({ ...page, id: job.id })).text).toContain(`scope=acme&#38;id=${holder.id}"`);
    expect(textOf((await visitor.get({ page: 'jobs', view: 'awaiting' })).text)).toContain(
      'Waiting for a job with the same dedupe key',
    );
    for (const output of await everyOutputOf(job.id)) {
      expect(output).toContain('user-7 ‹hidden›');
      expect(output).toContain(holder.id);
      expect(output).not.toContain('sk-12345678');
    }
  });
});
