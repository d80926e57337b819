import { expect, test } from '@jest/globals';
import { IsolationLevel } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import { compareTexts } from '../../src/core/basics/text.ts';
import { dedupeHashOf } from '../../src/core/job/dedupe.ts';
import { defineJob, type Submission } from '../../src/index.ts';
import { countJobs } from '../adapter/store/given.ts';
import { useJobs } from '../support/builders.ts';
import { aJob, forEachServer, forkOf, impatiently, keyOf, withRival } from './staging-world.ts';

const limited = defineJob<string>()({ name: 'limited', limit: { key: key => key, concurrency: 1 } });
const ordered = defineJob<string>()({ name: 'ordered', limit: { key: key => key, ordered: true } });
const clients = [0, 1, 2, 3];

/** The calls of one transaction. Its keys are neighbours of other clients' keys, so a gap lock would block those. */
function callsOf(client: number, round: string): Submission[][] {
  const name = (kind: string) => `${kind}-${round}-${client}`;
  const after = (...kinds: string[]) => ({ after: kinds.map(kind => keyOf(name(kind))) });

  return [
    [aJob()],
    [aJob(name('id'))],
    [aJob(name('id'))],
    [aJob(undefined, { dedupe: { key: name('key') } })],
    [aJob(undefined, { dedupe: { key: name('key') } })],
    [aJob(name('merged'), { dedupe: { key: name('dedupe') } })],
    [aJob(name('child'), after('id', 'late'))],
    [limited.create(name('limit'), { scope: 'shop' }), ordered.create(name('order'), { scope: 'shop' })],
    [aJob(name('z'), { dedupe: { key: name('z') } }), aJob(name('a'), after('z')), aJob()],
    [aJob(), aJob()],
  ];
}
const jobsPerTransaction = 13;

forEachServer(server => {
  const on = useJobs(server, { pool: { max: 10 } });

  test.each([IsolationLevel.REPEATABLE_READ, IsolationLevel.READ_COMMITTED])(
    'four transactions that stage different jobs never wait for each other at %s',
    async isolationLevel => {
      for (const round of [randomUUID(), randomUUID()]) {
        const submitParents = () => on.jobs.submit(clients.map(client => aJob(`late-${round}-${client}`)));
        await stageSideBySide(isolationLevel, client => callsOf(client, round), submitParents);
      }

      expect(await countJobs(on)).toBe(2 * clients.length * jobsPerTransaction);
    },
  );

  test.each([IsolationLevel.REPEATABLE_READ, IsolationLevel.READ_COMMITTED])(
    'four transactions that reuse the keys of finished jobs never wait for each other at %s',
    async isolationLevel => {
      const prefix = randomUUID();
      const keyed = (client: number) => [
        aJob(undefined, { dedupe: { key: `${prefix}-${client}-b` } }),
        aJob(undefined, { dedupe: { key: `${prefix}-${client}` } }),
      ];
      await on.jobs.submit(aJob());

      await withRival(on, async reader => {
        // The snapshot keeps InnoDB from purging the index entries of the keys' former holders.
        await reader.execute('select count(*) from durable_job');
        for (const { job } of await on.jobs.submit(clients.flatMap(keyed))) {
          await on.jobs.scope(job.scope).cancel(job.id);
        }

        await stageSideBySide(isolationLevel, client => [...keyed(client).map(job => [job]), [aJob()]]);
      });

      expect(await countJobs(on)).toBe(1 + 5 * clients.length);
    },
  );

  /** Any wait for a lock fails. `meanwhile` runs after the transactions have taken their snapshots. */
  async function stageSideBySide(
    isolationLevel: IsolationLevel,
    callsOfClient: (client: number) => Submission[][],
    meanwhile?: () => Promise<unknown>,
  ): Promise<void> {
    const forks = clients.map(() => forkOf(on));
    const calls = clients.map(callsOfClient);
    for (const fork of forks) {
      await fork.begin({ isolationLevel });
      await impatiently(fork, () => fork.execute('select count(*) from durable_job'));
    }

    try {
      await meanwhile?.();
      for (const step of calls[0]!.keys()) {
        await Promise.all(clients.map(client => on.jobs.stage(forks[client]!, calls[client]![step]!)));
      }
    } finally {
      await Promise.allSettled(forks.map(fork => fork.commit().catch(() => fork.rollback())));
    }
  }
});

// Another ORM, because those connections keep their short lock timeout.
forEachServer(server => {
  const on = useJobs(server, { pool: { max: 10 } });

  test.each([IsolationLevel.REPEATABLE_READ, IsolationLevel.READ_COMMITTED])(
    'four transactions that stage the same batch create each job once at %s',
    async isolationLevel => {
      const batch = Array.from({ length: 50 }, (_, index) => aJob(`job-${index}`));

      const results = await Promise.all(
        clients.map(() => forkOf(on).transactional(em => on.jobs.stage(em, batch), { isolationLevel })),
      );

      const created = results.flat().filter(result => result.created);
      expect(created.map(({ job }) => job.id).sort()).toEqual(batch.map(({ id }) => id).sort());
    },
  );

  test('a merge does not wait for a transaction that has staged the next key in the index', async () => {
    const debounced = (key: string) => aJob(undefined, { dedupe: { key, replace: true } });
    const [next, key] = [randomUUID(), randomUUID()].sort((a, b) =>
      compareTexts(dedupeHashOf(debounced(a))!, dedupeHashOf(debounced(b))!),
    );
    await on.jobs.submit(debounced(key!));

    const state = await withRival(on, async rival => {
      await on.jobs.stage(rival, debounced(next!));
      const { job } = await on.jobs.submit(debounced(key!));
      return (await on.jobs.scope(job.scope).get(job.id))?.state;
    });

    expect(state).toBe('queued');
  });
});
