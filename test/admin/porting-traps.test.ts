import { describe, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { Log } from '../executor/support/log.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

const sync = defineJob<null>()({ name: 'sync', keep: 'nothing' });
const index = defineJob<null>()({ name: 'index', keep: 'nothing' });
const kept = defineJob<null>()({ name: 'kept' });

function testWith(open: (logger: Log) => Jobs | MemoryJobs): void {
  test("an id that overrides the definition's keep: 'nothing' is logged once per name", async () => {
    const log = new Log();
    const jobs = open(log);

    await jobs.submit([
      sync.create(null),
      sync.create(null, { id: 'confirmed', keep: 'job' }),
      sync.create(null, { id: 'dropped', keep: 'nothing' }),
      kept.create(null, { id: 'kept' }),
    ]);
    await jobs.submit([sync.create(null, { id: 'a' }), sync.create(null, { id: 'b' })]);
    await jobs.submit(index.create(null, { id: 'c' }));

    expect(log.of('keep_overridden')).toMatchObject([
      { level: 'warn', name: 'sync', id: 'a' },
      { level: 'warn', name: 'index', id: 'c' },
    ]);
  });

  test('a job with a negative delay is due now, and not before the jobs that are already due', async () => {
    const jobs = open(new Log());
    const before = Date.now();

    const { job } = await jobs.submit(kept.create(null, { delay: -3_600_000 }));

    expect(job.notBefore!.getTime()).toBeGreaterThan(before - 1_800_000);
    expect(job.notBefore!.getTime()).toBeLessThan(before + 1_800_000);
  });
}

forEachDriver(driver => {
  const on = useJobs(driver);

  testWith(logger => new Jobs({ orm: on.orm, logger, notifications: false }));
});

describe('in memory', () => testWith(logger => new MemoryJobs({ logger })));
