import { expect, test } from '@jest/globals';
import { Controller, ForbiddenException, Get, Scope, type INestApplication, type Type } from '@nestjs/common';
import { Reflector } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { Jobs } from '../../src/index.ts';
import { HandleJob, handlersOf } from '../../src/nestjs/index.ts';
import { JobsDashboard, type DashboardAccess, type JobsDashboardOptions } from '../../src/nestjs/dashboard/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { charge, decorate, openShop } from './shop.ts';

const shop = openShop();

class Billing {
  charge(): void {
    throw new Error('the bank is closed');
  }
}
decorate(Billing, 'charge', HandleJob(charge));

interface WithHeaders {
  readonly headers: Readonly<Record<string, string>>;
}

class JobsPage extends JobsDashboard {
  override readonly options: JobsDashboardOptions = { title: 'shop' };

  accessOf({ headers }: WithHeaders): DashboardAccess | null {
    if (headers['x-user'] === undefined) throw new ForbiddenException('sign in');
    return { actor: headers['x-user'], may: 'act', mayRunAgain: headers['x-user'] === 'bob', scopes: 'all' };
  }
}
Controller('admin/jobs')(JobsPage);

class Other {
  greet(): string {
    return 'hello';
  }
}
Controller('other')(Other);
decorate(Other, 'greet', Get());

async function serve(page: Type): Promise<[INestApplication, Ask]> {
  const module = await shop.compile({ controllers: [page, Other], providers: [Billing] });
  const app = module.createNestApplication(new ExpressAdapter(), { logger: false }).setGlobalPrefix('api');
  await app.listen(0, '127.0.0.1');
  const url = (await app.getUrl()) + '/api/';
  const ask: Ask = (path, form, user = 'ann') => {
    const headers = { 'sec-fetch-site': 'same-origin', connection: 'close', ...(user && { 'x-user': user }) };
    return fetch(url + path, {
      redirect: 'manual',
      headers,
      ...(form && { method: 'POST', body: new URLSearchParams([['request', crypto.randomUUID()], ...form]) }),
    });
  };

  return [app, ask];
}

type Ask = (path: string, form?: Array<[string, string]>, user?: string) => Promise<Response>;

test('the dashboard has the metadata that excludes an endpoint from Swagger', () => {
  expect(new Reflector().get('swagger/apiExcludeEndpoint', Reflect.get(JobsPage.prototype, 'showJobs'))).toEqual({
    disable: true,
  });
});

test('the dashboard shows and changes jobs, and leaves the rest of the application alone', async () => {
  const [app, ask] = await serve(JobsPage);
  const jobs = app.get(Jobs);
  const ids = Array.from({ length: 60 }, (_, index) => `job-${index}`);
  await jobs.submit(ids.map(id => charge.create({ orderId: '' }, { id, maxAttempts: 1 })));
  await testJobs(jobs).drain({ handlers: handlersOf(app) });
  const page = await (await ask(`admin/jobs?page=job&scope=&id=${ids[0]}`)).text();
  const ticked = ids.map((id): [string, string] => ['job', JSON.stringify(['', id])]);
  const retried = await ask('admin/jobs?page=jobs', [['action', 'bulk-retry'], ['confirmed', 'yes'], ...ticked]);

  expect(page).toContain(' · shop</title>');
  expect(page).toContain('the bank is closed');
  expect(page).toContain('Edit…'); // the definitions are known
  expect(retried.headers.get('location')).toMatch(/^\?page=jobs&told=/);
  expect(await (await ask('other')).text()).toBe('hello');
  await app.close();
});

test('the priority of a job with a large payload is saved behind the default body parser', async () => {
  const [app, ask] = await serve(JobsPage);
  const lines = Array.from({ length: 1500 }, (_, index) => ({ sku: `sku-${index}`, amount: 1 }));
  await app.get(Jobs).submit(charge.create({ orderId: '', lines } as never, { id: 'large' }));
  const path = 'admin/jobs?page=edit&scope=&id=large';

  const form = /<form method="post".*<\/form>/s.exec(await (await ask(path)).text())![0];
  const saved = await ask(path, [
    ['action', 'repair'],
    ['queue', 'default'],
    ['priority', '7'],
  ]);

  expect([...form.matchAll(/ name="(\w+)"/g)].map(([, name]) => name)).toEqual([
    'action',
    'action',
    'revision',
    'request',
    'queue',
    'priority',
  ]);
  expect(saved.status).toBe(303);
  expect(await app.get(Jobs).get('large')).toMatchObject({ priority: 7, isRepaired: false });
  await app.close();
});

test('only a user with `mayRunAgain` runs a job again, and its handler gets the copy', async () => {
  const [app, ask] = await serve(JobsPage);
  const jobs = app.get(Jobs);
  const { job } = await jobs.submit(charge.create({ orderId: '' }, { maxAttempts: 1 }));
  await jobs.cancel(job.id);
  const form = Object.entries({ action: 'run-again', force: 'yes' });

  expect((await ask(`admin/jobs?page=job&id=${job.id}`, form, 'ann')).status).toBe(403);
  expect((await ask(`admin/jobs?page=job&id=${job.id}`, form, 'bob')).status).toBe(303);

  await testJobs(jobs).drain({ handlers: handlersOf(app) });
  const [copy] = (await jobs.admin.list({ states: ['failed'] })).jobs;
  expect(copy).toMatchObject({ changedBy: 'bob', lastErrorMessage: 'Error: the bank is closed' });
  await app.close();
});

test('the dashboard can be a request-scoped controller', async () => {
  class PageOfRequest extends JobsPage {}
  Controller({ path: 'admin/jobs', scope: Scope.REQUEST })(PageOfRequest);
  const [app, ask] = await serve(PageOfRequest);

  expect(await (await ask('admin/jobs')).text()).toContain(' · shop</title>');
  await app.close();
});

test('the dashboard denies users whom the application rejects, through its exception filters', async () => {
  const [app, ask] = await serve(JobsPage);
  const refused = await ask('admin/jobs', undefined, '');

  expect([refused.status, await refused.json()]).toEqual([403, expect.objectContaining({ message: 'sign in' })]);
  await app.close();
});
