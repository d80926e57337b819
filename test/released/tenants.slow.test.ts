import { afterAll, beforeAll, describe, expect } from '@jest/globals';
import * as library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { lastRelease } from './releases.ts';
import { spawnApp } from './remote-app.ts';
import { appOf, type App } from './tenant-app.ts';

const test = testIf(hasCommit(lastRelease.commit));

describe.each(drivers)('jobs of the last release on %s', driver => {
  let orm: TestOrm;
  let child: Child;
  let old: App;
  let jobs: library.Jobs;

  beforeAll(async () => {
    orm = await hostWithList(driver, { file: true });
    await orm.migrator.up();
    [old, child] = spawnApp<App>('tenant-app.ts', lastRelease.commit, driver, orm);
    jobs = new library.Jobs({ orm, logger: new Log(), notifications: false });
  });
  afterAll(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  test("a tenant's handler that it began sends the same key, and enqueues no job twice", async () => {
    const [current, acme] = [appOf(library, jobs), jobs.scope('acme')];
    const mails = async () => (await jobs.admin.list({ names: ['mail'] })).jobs;
    await old.submit();
    expect(await old.run(true)).toEqual(['acme:order-1']);
    const enqueued = await mails();
    expect(enqueued.map(({ scope }) => scope).sort()).toEqual(['', '', '', '', 'acme']);

    await acme.runNow('order-1');
    expect(await current.run(false)).toEqual(['acme:order-1']);
    expect(await acme.get('order-1')).toMatchObject({ lastError: expect.stringContaining("`scope: ''`") });
    await acme.resurrect('order-1');
    expect(await current.run(false, { scope: '' })).toEqual(['acme:order-1']);

    expect(await mails()).toEqual(enqueued);
    expect(await acme.steps('order-1')).toContainEqual(expect.objectContaining({ name: 'members', total: 1 }));
    expect(await acme.get('order-1')).toMatchObject({ failureCount: 0, finishedAt: null });
  });

  test('a unique key that it stored lasts until its job ends', async () => {
    const holder = await old.submitUnique();
    await jobs.runNow(holder);
    expect(await jobs.get(holder)).toMatchObject({ uniqueKey: 'k' });
    expect(await old.submitUnique()).toBe(holder);

    await jobs.cancel(holder);

    expect(await old.submitUnique()).not.toBe(holder);
  });
});
