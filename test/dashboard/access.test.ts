import { beforeAll, describe, expect, test } from '@jest/globals';
import {
  Access,
  actionRules,
  pageRules,
  permissions,
  type ActionName,
  type PageName,
  type Permission,
} from '../../src/dashboard/access/access.ts';
import { changesBy } from '../../src/admin/operator/shown/changes.ts';
import { ScopeError } from '../../src/admin/operator/shown/reader.ts';
import { shownTo } from '../../src/admin/operator/shown/shown-to.ts';
import { pages } from '../../src/dashboard/pages/all-pages.ts';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { aClaim, aSubmission, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { everything, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

beforeAll(async () => {
  const paid = { id: 'order-1:paid', name: 'order.paid', version: '1', content: '{}' };
  await on.jobs.unitOfWork.consume(paid, 'shop', async () => {});
});

type Fields = Readonly<Record<string, string>>;

/** The query parameters that each page needs to show something. */
const addresses: Readonly<Record<PageName, Fields>> = {
  jobs: {},
  job: { scope: 'acme', id: 'order-1' },
  edit: { scope: 'acme', id: 'order-1' },
  bulk: { do: 'bulk-retry', view: 'failed' },
  overview: {},
  failed: {},
  messages: {},
  message: { id: 'order-1:paid' },
  'bulk-messages': { do: 'replay-all-dead-letters' },
  queues: {},
  limits: {},
  recurring: {},
  executors: {},
  audit: {},
};

/** The permission that each action needs. It duplicates the rules, so that changing them fails this test. */
const needs: Readonly<
  Record<ActionName, { readonly permission: Permission | 'signal' | 'runAgain'; readonly form?: Fields }>
> = {
  retry: { permission: 'retry' },
  'run-now': { permission: 'retry' },
  'run-again': { permission: 'runAgain', form: { copy: '3f2b8c1e-7a4d-4e9b-8c55-0d6f1a2b3c4d', force: 'yes' } },
  cancel: { permission: 'cancel' },
  'cancel-workflow': { permission: 'cancel' },
  signal: { permission: 'signal' },
  'mark-succeeded': { permission: 'markSucceeded' },
  purge: { permission: 'purge', form: { confirmed: 'yes' } },
  repair: { permission: 'repair', form: { queue: 'other', priority: '1' } },
  'bulk-retry': { permission: 'retry', form: { job: '["acme","order-1"]', confirmed: 'yes' } },
  'bulk-cancel': { permission: 'cancel', form: { job: '["acme","order-1"]', confirmed: 'yes' } },
  'bulk-purge': { permission: 'purge', form: { job: '["acme","order-1"]', confirmed: 'yes' } },
  'pause-queue': { permission: 'queues', form: { queue: 'exports' } },
  'resume-queue': { permission: 'queues', form: { queue: 'exports' } },
  'limit-queue': { permission: 'queues', form: { queue: 'exports', cap: '3' } },
  'pause-key': { permission: 'queues', form: { key: '"shop:1"' } },
  'resume-key': { permission: 'queues', form: { key: '"shop:1"' } },
  'limit-key': { permission: 'queues', form: { key: '"shop:1"', concurrency: '3' } },
  'clear-key': { permission: 'queues', form: { key: '"shop:1"' } },
  'resend-message': { permission: 'messages', form: { id: 'order-1:placed' } },
  'discard-message': { permission: 'messages', form: { id: 'order-1:placed' } },
  'replay-message': { permission: 'messages', form: { id: 'order-1:placed', consumer: 'shop' } },
  'discard-dead-letter': { permission: 'messages', form: { id: 'order-1:placed', consumer: 'shop' } },
  'replay-all-dead-letters': { permission: 'messages', form: { confirmed: 'yes', until: '2030-01-01' } },
  'discard-all-dead-letters': { permission: 'messages', form: { confirmed: 'yes', until: '2030-01-01' } },
  'replay-selected-dead-letters': { permission: 'messages', form: { confirmed: 'yes', until: '2030-01-01' } },
  'discard-selected-dead-letters': { permission: 'messages', form: { confirmed: 'yes', until: '2030-01-01' } },
  'run-recurring': { permission: 'recurring', form: { scope: 'acme', id: 'nightly' } },
  'pause-recurring': { permission: 'recurring', form: { scope: 'acme', id: 'nightly' } },
  'resume-recurring': { permission: 'recurring', form: { scope: 'acme', id: 'nightly' } },
};
const actionNames = Object.keys(actionRules) as ActionName[];
const address = { page: 'job', ...addresses.job };

describe.each(Object.keys(pages) as PageName[])('the page %s', page => {
  const openTo = async (access: DashboardAccess) => (await visitor.get({ page, ...addresses[page] }, access)).status;

  test('is accessible according to the access rules, and changes nothing', async () => {
    await failJob(on, aSubmission({ scope: 'acme', id: 'order-1' }));
    const before = await rowsOf();

    expect(await openTo(everything)).toBe(200);
    expect(await openTo({ actor: 'eve', may: 'act', scopes: ['acme'] })).toBe(pageRules[page] === 'scopes' ? 200 : 403);
    expect(await openTo({ actor: 'eve', may: 'read', scopes: 'all' })).toBe(
      ['edit', 'bulk', 'bulk-messages'].includes(page) ? 403 : 200,
    );
    expect(await rowsOf()).toEqual(before);
  });

  test('shows nothing of other scopes', async () => {
    await failJob(on, aSubmission({ scope: 'acme', id: 'order-1' }));

    const { text } = await visitor.get({ page, ...addresses[page] }, { actor: 'eve', may: 'act', scopes: ['globex'] });
    expect(/<main.*<\/main>/s.exec(text)![0]).not.toContain('acme');
  });
});

describe.each(actionNames)('the action %s', action => {
  const { permission, form = {} } = needs[action];
  const { scopeAccess } = actionRules[action];
  const statusFor = async (access: DashboardAccess) =>
    (await visitor.post(address, { action, ...form }, access)).status;

  test('requires its own permission, and no other is enough', async () => {
    await failJob(on, aSubmission({ scope: 'acme', id: 'order-1' }));
    const before = await rowsOf();

    expect(await statusFor({ actor: 'eve', may: 'read', scopes: 'all' })).toBe(403);
    expect(
      await statusFor({ actor: 'eve', may: permissions.filter(other => other !== permission), scopes: 'all' }),
    ).toBe(403);
    expect(await rowsOf()).toEqual(before);

    expect(
      await statusFor({
        actor: 'ann',
        may: permissions.filter(each => each === permission),
        maySignal: permission === 'signal',
        mayRunAgain: permission === 'runAgain',
        scopes: scopeAccess === 'all' ? 'all' : ['acme'],
      }),
    ).toBe(303);
  });

  test('changes nothing in other scopes', async () => {
    await failJob(on, aSubmission({ scope: 'acme', id: 'order-1' }));
    const before = await rowsOf();

    expect(await statusFor({ actor: 'eve', may: 'act', maySignal: true, mayRunAgain: true, scopes: ['globex'] })).toBe(
      scopeAccess === 'all' ? 403 : 404,
    );
    expect(await rowsOf()).toEqual(before);
  });
});

test("a job of another scope gets the same response as one that doesn't exist", async () => {
  await on.jobs.submit(aSubmission({ scope: 'acme', id: 'order-1' }));
  const eve: DashboardAccess = { actor: 'eve', may: 'read', scopes: ['globex'] };
  const pageOf = async (scope: string, id: string) => {
    const { status, text } = await visitor.get({ page: 'job', scope, id }, eve);
    return [status, /<main.*<\/main>/s.exec(text)![0]];
  };

  const [foreign, missing] = [await pageOf('acme', 'order-1'), await pageOf('acme', 'order-2')];
  expect(foreign[0]).toBe(404);
  expect(foreign).toEqual(missing);
});

test.each(['bulk-retry', 'bulk-cancel', 'bulk-purge'])(
  'a preview of %s doesn’t reveal a job of another scope',
  async action => {
    await failJob(on, aSubmission({ scope: 'acme', id: 'failed' }));
    await on.jobs.submit(aSubmission({ scope: 'acme', id: 'queued' }));
    const eve: DashboardAccess = { actor: 'eve', may: 'act', scopes: ['globex'] };
    const statusOf = async (id: string) => {
      return (await visitor.post({ page: 'jobs' }, { action, job: JSON.stringify(['acme', id]) }, eve)).status;
    };

    expect([await statusOf('failed'), await statusOf('queued'), await statusOf('missing')]).toEqual([404, 404, 404]);
  },
);

test('the page of a job shows no audit entry of a job with the same id in another scope', async () => {
  for (const scope of ['acme', 'globex']) {
    await on.jobs.submit(aSubmission({ scope, id: 'order-1' }));
    await on.jobs.scope(scope).cancel('order-1', { actor: `operator-of-${scope}` });
  }

  const { text } = await visitor.get(address, { actor: 'eve', may: 'read', scopes: ['acme'] });

  expect(text).toMatch(/<h2>Audit log.*operator-of-acme/s);
  expect(text).not.toContain('operator-of-globex');
});

test('a user limited to some scopes cannot reach unscoped data', async () => {
  const access = new Access({ actor: 'eve', may: 'act', scopes: ['acme'] });

  expect(() => changesBy(access, on.jobs).allScopes()).toThrow(ScopeError);
  await expect(shownTo(access, on.jobs).list(null, {})).rejects.toThrow(ScopeError);
});

test('a running job cannot be retried', async () => {
  await on.jobs.submit(aSubmission({ scope: 'acme', id: 'order-1' }));
  await on.store.claim(aClaim());

  const { headers } = await visitor.post(address, { action: 'retry' });
  expect(await visitor.noticeOf({ headers })).toContain('The job hasn’t finished yet.');
});

async function rowsOf(): Promise<unknown> {
  const tables = [
    'durable_job',
    'durable_job_attempt',
    'durable_job_dependency',
    'durable_job_queue',
    'durable_job_key',
    'durable_job_step',
  ];
  return Promise.all(tables.map(table => on.orm.em.fork().execute(`select * from ${table}`)));
}
