import { afterAll, beforeAll, beforeEach, describe, expect } from '@jest/globals';
import * as library from '../../src/index.ts';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import { hostWithList } from '../migrations/host.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { dbNameOf, drivers, dropOrm, openOrm, type TestOrm } from '../support/orm.ts';
import { createTrailTable, trailSchema } from '../support/trail.entity.ts';
import { lastRelease } from './releases.ts';
import { spawnApp } from './remote-app.ts';
import { appOf, type App } from './shop-app.ts';

const test = testIf(hasCommit(lastRelease.commit));
const tables = [
  'durable_job_step', 'durable_job_attempt', 'durable_job', 'durable_recurring_job', 'durable_outbox_message',
  'durable_inbox_message', 'trail',
]; // prettier-ignore

describe.each(drivers)('the last release beside this version on %s', driver => {
  let orm: TestOrm;
  let child: Child;
  let released: App;

  beforeAll(async () => {
    const host = await hostWithList(driver, { file: true });
    await host.migrator.up();
    await host.em.execute(createTrailTable);
    orm = await openOrm(driver, [...library.jobEntities, trailSchema], { dbName: dbNameOf(host) });
    [released, child] = spawnApp<App>('shop-app.ts', lastRelease.commit, driver, orm);
  });
  afterAll(async () => {
    await child.kill();
    await dropOrm(orm);
  });

  describe.each(['the last release', 'this version'])('if %s begins', beginner => {
    let first: App;
    let second: App;
    let log: Log;

    beforeEach(async () => {
      for (const table of tables) await orm.em.execute(`delete from ${table}`);
      log = new Log();
      const current = appOf(library, new library.Jobs({ orm, logger: log, notifications: false }), orm);
      [first, second] = beginner === 'this version' ? [current, released] : [released, current];
    });

    test('the other one runs its job, whose result both read', async () => {
      const id = await first.print('Zürich 🎁');

      expect(await second.run()).toEqual(['print Zürich 🎁']);

      expect(await first.run()).toEqual([]);
      expect([await first.printed(id), await second.printed(id)]).toEqual(Array(2).fill('Zürich 🎁 in attempt 1'));
    });

    test('the other one retries its failed attempt, and then runs the dependent job', async () => {
      const id = await first.print('jammed');
      await first.print('label', { after: [{ scope: '', id }] });
      expect(await first.run()).toEqual(['print jammed']);
      await orm.em.execute(`update durable_job set next_run_at = 1 where state = 'queued'`);

      expect(await second.run()).toEqual(['print jammed', 'print label']);
      expect(await first.printed(id)).toBe('jammed in attempt 2');
    });

    test('a job of the other one with the same dedupe key is a duplicate', async () => {
      const id = await first.print('label', { dedupe: { key: 'order-1' } });

      expect(await second.print('label', { dedupe: { key: 'order-1' } })).toBe(id);
      expect(await second.run()).toEqual(['print label']);
    });

    test('both take turns at a workflow and its signals, and each step takes effect once', async () => {
      await first.order('order', 4);
      expect(await first.run()).toEqual(['charge order']);
      const turns = { a: [first, second], b: [second, first], c: [second, second], d: [first, first] } as const;

      for (const [item, [sender, runner]] of Object.entries(turns)) {
        expect(await sender.send('order', item)).toBe('sent');
        expect(await runner.run()).toEqual([]);
      }

      expect(await second.ordered('order')).toEqual(['a', 'b', 'c', 'd']);
      expect([await second.trail('order'), log.troubles]).toEqual(['a b c d', []]);
    });

    test('the other one cancels its waiting workflow, which gets one cancel job', async () => {
      await first.order('order', 1);
      await first.run();

      expect(await second.cancel('order')).toBe('cancelled');

      expect([await first.run(), await second.run()]).toEqual([['refund order cancel_requested'], []]);
    });

    test('a schedule that both declare keeps its due occurrence, and enqueues it once', async () => {
      await first.schedule();
      await orm.em.execute('update durable_recurring_job set next_fire_at = ?', [Date.now() * 1000 - 1]);

      await second.schedule();

      expect([await second.run(), await first.run()]).toEqual([['print report'], []]);
    });

    test("the other one's relay sends the messages of both once, and in order", async () => {
      await first.publish('m-3');
      await second.publish('m-2');
      await first.publish('m-1');

      expect([await second.relay(), await first.relay()]).toEqual([['m-3 ü', 'm-2 ü', 'm-1 ü'], []]);
    });

    test("the other one's inbox skips a processed message, and retries a failed one", async () => {
      await first.consume('processed');
      await first.consume('failed', true);
      await orm.em.execute('update durable_inbox_message set next_attempt_at = 1');

      expect([await second.consume('processed'), await second.consume('failed')]).toEqual([
        'already_processed',
        'processed',
      ]);
      expect(await first.consume('failed')).toBe('already_processed');
      expect(await first.trail('inbox')).toBe('processed failed');
    });
  });
});
