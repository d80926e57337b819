import { expect, test } from '@jest/globals';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { aClaim, anExecutor, useJobs } from '../support/builders.ts';
import { forEachServer } from './staging-world.ts';

const backlog = 1000;

forEachServer(server => {
  // The tests read the counters of the one connection.
  const on = useJobs(server, { pool: { min: 1, max: 1 } });

  async function rowsRead(): Promise<number> {
    const counters = await on.orm.em.execute<{ Value: string }[]>(`show session status like 'Handler_read%'`);
    return counters.reduce((sum, { Value }) => sum + Number(Value), 0);
  }

  test.each([1, 2])("an executor that may not start jobs doesn't read the backlog of %i lanes", async lanes => {
    const executor = anExecutor();
    await on.store.register(executor);
    await on.store.retire(executor.id);
    await insertMany(on.orm, 'due', backlog, { queue: `'queue-' || (i % ${lanes})` });
    const before = await rowsRead();

    const { attempts } = await on.store.claim(aClaim({ executorId: executor.id, limit: 4 }));

    expect(attempts).toEqual([]);
    expect((await rowsRead()) - before).toBeLessThan(backlog / 4);
  });

  test.each([1, 2])('a claim of %i lanes whose queues have a backslash in their names reads few jobs', async lanes => {
    await insertMany(on.orm, 'due', backlog, { queue: `'queue-' || (i % ${lanes})` });
    // Each case has its own queues, because the store remembers the lanes.
    await on.orm.em.execute(`update durable_job set queue = concat(queue, ?)`, [`\\?${lanes}`]);
    const before = await rowsRead();

    const { attempts } = await on.store.claim(aClaim({ limit: 4 }));

    expect(attempts.map(({ id }) => id)).toEqual(['due-1', 'due-2', 'due-3', 'due-4']);
    expect((await rowsRead()) - before).toBeLessThan(backlog / 4);
  });
});
