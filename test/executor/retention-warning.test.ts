import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { resolveRetention, type ExecutorOptions } from '../../src/core/attempts/executor-options.ts';
import { buildReport } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { World } from './support/world.ts';

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  async function start(options: ExecutorOptions) {
    const executor = world.executor([world.jobs.handler(buildReport, () => {})], { lease: '10m', ...options });
    await executor.start();
    return executor;
  }

  test.each(['10m', false] as const)('a different retention causes one warning (lease: %s)', async lease => {
    await start({ name: 'billing', lease });
    await start({ name: 'mail', lease, retention: { succeeded: '1h', audit: false } });

    expect(world.log.of('retention_differs')).toMatchObject([
      {
        level: 'warn',
        conflicts: [
          { kind: 'succeeded', shortest: { executor: 'mail', ms: 3_600_000 }, longest: { executor: 'billing' } },
          { kind: 'audit', shortest: { executor: 'billing' }, longest: { executor: 'mail', ms: null } },
        ],
      },
    ]);
  });

  test('equal retentions, and executors that are stopped, crashed or of an older release, cause none', async () => {
    await (await start({ retention: false })).stop();
    const later = world.clock.now() + 3_600_000_000;
    const different = { retentionMs: resolveRetention(false) };
    for (const [id, leaseUntil, metadata] of [
      ['crashed', 1, different],
      ['crashed without a lease', null, different],
      ['older', later, {}],
      ['edited', later, { retentionMs: { succeeded: 'x' } }],
    ] as const) {
      await world.jobs.store.register({ id, name: id, host: 'host', leaseUntil, metadata });
    }

    await start({ retention: { succeeded: '1h' } });
    await start({ retention: { succeeded: '60m', cancelled: '30d' } });

    expect(world.log.of('retention_differs')).toEqual([]);
  });
});
