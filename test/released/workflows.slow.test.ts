import { afterAll, beforeAll, beforeEach, describe, expect } from '@jest/globals';
import * as library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { spawnApp } from './remote-app.ts';
import { appOf, type App, type Options } from './workflow-app.ts';

const release = 'ab4af04b';
const test = testIf(hasCommit(release));
const both = { repeatedSignals: true, onCancel: true };
const firstRounds = ['item', 'item:1'];

describe.each(drivers)('workflows beside 1.3.0 on %s', driver => {
  let orm: TestOrm;
  let child: Child;
  let old: App;
  let log: Log;

  beforeAll(async () => {
    orm = await hostWithList(driver, { file: true });
    await orm.migrator.up();
    [old, child] = spawnApp<App>('workflow-app.ts', release, driver, orm);
  });
  beforeEach(async () => {
    log = new Log();
    for (const table of ['durable_job_step', 'durable_job_attempt', 'durable_job']) {
      await orm.em.execute(`delete from ${table}`);
    }
  });
  afterAll(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  const current = (options?: Options) => {
    return appOf(library, new library.Jobs({ orm, logger: log, notifications: false }), options);
  };

  test.each([{}, both])(
    'a workflow that 1.3 began finishes with the options %j, and repeats no step',
    async options => {
      const app = current(options);
      await begin(old, ['item']);

      expect(await app.send('order', 'item', 'a')).toBe('sent');

      expect(await app.run()).toEqual([]);
      expect(await app.result('order')).toEqual(['a']);
      expect(log.troubles).toEqual([]);
    },
  );

  test.each(firstRounds)('signals that are numbered by hand from %s still arrive', async first => {
    const app = current();
    await begin(old, [first, 'item:2', 'item:3']);
    await old.send('order', first, 'a');
    await old.run();

    expect(await app.send('order', first, 'late')).toBe('already_sent');
    await app.send('order', 'item:3', 'c');
    await old.send('order', 'item:2', 'b');

    expect(await app.run()).toEqual([]);
    expect(await app.result('order')).toEqual(['a', 'b', 'c']);
    expect(log.troubles).toEqual([]);
  });

  describe.each(firstRounds)('converted to repeatedSignals after 1.3 has numbered from %s', first => {
    const waits = [first, 'item:2', 'item:3', 'item:4'];
    const values = ['a', 'b', 'c', 'd'];

    test.each([
      [0, 0],
      [0, 1],
      [1, 1],
      [1, 3],
      [2, 2],
    ])('a job that has read %i of %i values gets each value once and in order', async (read, sent) => {
      const app = current(both);
      await begin(old, waits);
      for (const [index, value] of values.slice(0, sent).entries()) {
        await old.send('order', waits[index]!, value);
        if (index < read) await old.run();
      }

      for (const value of values.slice(sent)) expect(await app.send('order', 'item', value)).toBe('sent');

      expect(await app.run()).toEqual([]);
      expect(await app.result('order')).toEqual(values);
      expect(log.troubles).toEqual([]);
    });

    test('the executors and senders of both releases can take turns', async () => {
      const app = current(both);
      await begin(old, waits);

      await app.send('order', 'item', 'a');
      await app.run();
      expect(await old.send('order', 'item:2', 'b')).toBe('sent');
      await old.run();
      await app.send('order', 'item', 'c');
      await app.run();
      expect(await old.send('order', 'item:3', 'late')).toBe('already_sent');
      await app.send('order', 'item', 'd');

      expect(await old.run()).toEqual([]);
      expect(await old.result('order')).toEqual(values);
    });
  });

  test('a job that 1.3 began with other suffixes waits for an executor without repeatedSignals', async () => {
    await begin(old, ['item:red']);
    await old.send('order', 'item:red', 'a');

    await current(both).run();
    expect(log.troubles).toEqual(['workflow_unknown']);
    await orm.em.execute('update durable_job set next_run_at = 1');

    expect(await old.run()).toEqual([]);
    expect(await old.result('order')).toEqual(['a']);
  });

  test('a waiting workflow that 1.3 began gets its cancel job while an executor with onCancel is active', async () => {
    await begin(old, ['item']);
    const executors = [await current(both).startIdle(), await current().startIdle()];

    const answer = await current().cancel('order');
    for (const executor of executors) await executor.stop();

    expect(answer).toBe('cancelled');
    expect(await current(both).run()).toEqual(['refund order cancel_requested']);
  });

  test.each([{ onCancel: true }, { repeatedSignals: true }])(
    'a 1.3 executor finishes a workflow that began with %j',
    async options => {
      const app = current(options);
      await begin(app, ['item']);
      await app.send('order', 'item', 'a');

      expect(await old.run()).toEqual([]);
      expect(await old.result('order')).toEqual(['a']);
    },
  );

  test('a 1.3 executor runs the cancel job, also of a workflow whose last attempt it ran', async () => {
    const app = current(both);
    await begin(app, ['item', 'item:2']);
    await app.send('order', 'item', 'a');
    await old.run();

    await app.cancel('order');

    expect(await old.run()).toEqual(['refund order cancel_requested']);
  });

  test('a cancel by 1.3 enqueues no cancel job', async () => {
    const app = current(both);
    await begin(app, ['item']);

    expect(await old.cancel('order')).toBe('cancelled');

    expect(await app.run()).toEqual([]);
  });

  test('a 1.3 sender of a repeated signal gets `sent` once, and its refused values never arrive', async () => {
    const app = current(both);
    await begin(app, ['item', 'item']);

    expect(await old.send('order', 'item', 'a')).toBe('sent');
    expect(await old.send('order', 'item', 'unread')).toBe('already_sent');
    await app.run();
    expect(await old.send('order', 'item', 'read')).toBe('already_sent');
    await app.send('order', 'item', 'b');
    await app.run();

    expect(await app.result('order')).toEqual(['a', 'b']);
    expect(log.troubles).toEqual([]);
  });
});

/** Runs a new workflow up to its first wait. */
async function begin(app: App, waits: string[]): Promise<void> {
  await app.submit('order', waits);
  expect(await app.run()).toEqual(['charge order']);
}
