import { afterEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { World } from '../executor/support/world.ts';
import { forEachDriver, type OrmOptions } from '../support/orm.ts';
import { until } from '../support/until.ts';

const limited = defineJob<null>()({ name: 'limited', limit: { concurrency: 1 } });

forEachDriver(driver => {
  let world: World;
  let loops: Array<{ start(): Promise<unknown>; stop(): Promise<unknown> }>;
  let lines: string[] = [];
  let sent = 0;
  afterEach(async () => {
    await Promise.all(loops.map(loop => loop.stop()));
    await world.close();
  });

  async function startIdle(debug: OrmOptions['debug']): Promise<void> {
    world = await World.open(driver, {
      debug,
      colors: false,
      logger: line => void lines.push(line),
      onQuery: sql => (sent++, sql),
    });
    const { jobs } = world;
    loops = [
      jobs.executor({
        handlers: [jobs.handler(limited, () => {})],
        pollInterval: 10,
        renewEvery: 100,
        progressInterval: 100,
      }),
      jobs.relay({ transport: { publish: async () => {} }, pollInterval: 10 }),
    ];
    lines = [];
    for (const loop of loops) await loop.start();
    // The keys of `job.once()` are pruned through that call's store, which is logged.
    await until(() => lines.some(line => /delete from \S*durable_idempotency_claim|result_expires_at <=/.test(line)));
    await polls();
    lines = [];
  }

  function polls(): Promise<void> {
    sent = 0;
    return until(() => sent > 60);
  }

  test("`debug: true` logs the application's calls, but no polls or claims", async () => {
    await startIdle(true);

    await polls();
    expect(lines).toEqual([]);

    await world.orm.em.fork().transactional(em => world.jobs.stage(em, limited.create(null)));
    await world.jobs.wait((await world.jobs.submit(limited.create(null))).job.id, { timeout: '50s' });
    expect(lines.filter(line => /insert into \S*durable_job["`]/.test(line))).toHaveLength(2);
    expect(lines.filter(line => /update \S*durable_job["`]/.test(line))).toEqual([]);
  });

  test('`debug: true` logs a poll that fails', async () => {
    await startIdle(true);

    await world.orm.em.fork().execute('drop table durable_outbox_message');

    await until(() => lines.some(line => /select.*durable_outbox_message/.test(line)));
  });

  test("`debug: ['query']` logs the polls", async () => {
    await startIdle(['query']);

    await polls();

    expect(lines.join()).toContain('durable_outbox_message');
    expect(lines.join()).toContain('durable_job');
  });
});
