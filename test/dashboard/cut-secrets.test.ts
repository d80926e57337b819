import { expect, test } from '@jest/globals';
import { sha256, shortened } from '../../src/core/basics/text.ts';
import { withoutSecrets } from '../../src/core/redaction/secrets.ts';
import { defineWorkflow, type JobOf } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { Visitor } from './support/visitor.ts';

/** Letters that occur nowhere else in a page, and that the pattern of a group keeps. */
function secretOf(length: number): string {
  return Array.from({ length }, (_, index) => 'QXZJ'[sha256(`${index}`).charCodeAt(0) % 4]).join('');
}
const remnant = /[QXZJ]{4}/;
const masked = (text: string, ...secrets: string[]) =>
  withoutSecrets(text, { redact: 'secrets' }, [JSON.stringify(secrets)]);

test('a secret stays masked wherever its text is cut, also if it contains another', () => {
  const secret = secretOf(60);
  const text = `401 for ${secret} and ${secret}.`;

  for (let length = 8; length < text.length; length++) {
    const cuts = [text.slice(0, length), shortened(text, length), shortened(text, 100).slice(0, length)];
    for (const cut of cuts) expect(masked(`${cut}\n    at x`, secret.slice(8, 14), secret)).not.toMatch(remnant);
  }
});

test('words that only begin like a secret stay, and so do the keys of other secrets', () => {
  expect(masked('mail to "mail": {"x-token":"abc"}', 'mail@example.org', 'token-1')).toBe(
    'mail to "mail": {"x-token":‹hidden›}',
  );
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const sync = defineWorkflow<{ token: string }>()({ name: 'sync', steps: ['a'], maxAttempts: 1 });
  type Handle = (job: JobOf<typeof sync>, token: string) => Promise<unknown>;
  const failing = (message: string) => () => Promise.reject(new Error(message));
  const once = { maxAttempts: 1 };

  async function run(token: string, handle: Handle): Promise<void> {
    await on.jobs.submit(sync.create({ token }, { id: 'j' }));
    const handlers = [on.jobs.handler(sync, async job => void (await handle(job, token)))];
    await on.jobs.executor({ lease: false, handlers }).runUntilIdle();
    expect(await on.jobs.get('j')).toMatchObject({ state: 'failed' });
  }

  async function expectMasked(pages: Array<Record<string, string>> = [], commands: string[][] = []): Promise<void> {
    for (const page of [{ page: 'job', id: 'j' }, ...pages]) {
      const { status, text } = await new Visitor(on).get(page);
      expect(status).toBe(200);
      expect(text).not.toMatch(/[QXZJ]{6}/);
    }
    for (const args of [['show', 'j'], ...commands].flatMap(each => [each, [...each, '--json']])) {
      const { out } = await new Operator(on).types(...args);
      expect(out).toContain('sync');
      expect(out).not.toMatch(remnant);
    }
  }

  test.each<[string, string, Handle]>([
    ['a long error', secretOf(9000), (_, token) => failing(`401 for ${token}`)()],
    ['the first line of an error', `${secretOf(10)}\n${secretOf(40).slice(10)}`, (_, token) => failing(token)()],
    ["a step's stored failure", secretOf(1200), (job, token) => job.step('a', failing(token), once)],
    [
      'the error of a parallel step',
      secretOf(400),
      (job, token) => Promise.all([1, 2].map(id => job.step(`a:${id}`, failing(token)))),
    ],
  ])("a job's page and `show` mask a secret that is cut in %s", async (_, token, handle) => {
    await run(token, handle);
    await expectMasked();
  });

  test.each<[string, number, Handle]>([
    ['the suffix of a failed step', 32, (job, token) => job.step(`a:${token}`, failing('503'))],
    ['the suffix of a step with its own attempts', 32, (job, token) => job.step(`a:${token}`, failing('503'), once)],
    ['the suffix of a step with an invalid value', 32, (job, token) => job.step(`a:${token}`, () => 1n)],
    ['a repeated suffix', 32, (job, token) => Promise.all([1, 2].map(id => job.step(`a:${token}`, () => id)))],
    ['a suffix that is too long', 130, (job, token) => job.step(`a:${token}`, () => {})],
    [
      'a labelled value that has lost its middle',
      1200,
      (job, token) => job.step('a', failing(`token=${token} ${'.'.repeat(240)}`), once),
    ],
    ['a labelled value that has lost its quote', 400, (_, token) => failing(JSON.stringify({ token }))()],
    ['a value that has lost its label', 1200, (_, token) => failing(`${'. '.repeat(2000)}token=${token}`)()],
  ])('lists and groups mask %s too', async (_, length, handle) => {
    await run(secretOf(length), handle);
    await expectMasked([{}, { page: 'jobs' }, { page: 'failed' }], [['list'], ['status']]);
  });

  test('the note of a job with an unlisted step masks its suffix', async () => {
    await run(secretOf(32), (job, token) => job.step(`a:${token}`, () => {}).then(failing('503')));
    await on.jobs.resurrect('j');
    const renamed = defineWorkflow<object>()({ name: 'sync', steps: ['b'] });
    await on.jobs.executor({ lease: false, handlers: [on.jobs.handler(renamed, () => {})] }).runUntilIdle();

    expect((await on.jobs.get('j'))!.progressMessage).toMatch(remnant);
    await expectMasked([{ page: 'jobs' }], [['list']]);
  });

  test('`show` masks the suffix of a redone step in the audit log', async () => {
    await run(secretOf(32), (job, token) => job.step(`a:${token}`, failing('503'), once));
    await on.jobs.resurrect('j', { redo: [`a:${secretOf(32)}`], actor: 'ann' });
    await expectMasked();
  });

  test('a search finds a suffix that is no secret', async () => {
    await run(secretOf(32), job => job.step('a:invoice', failing('busy')));

    expect((await new Visitor(on).get({ page: 'jobs', text: 'invoice' })).text).toContain('busy');
  });
});
