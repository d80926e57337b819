import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { beforeAllLanes, type LaneKey } from '../../src/adapter/sql/claims/conditions.ts';
import type { Poll } from '../../src/adapter/sql/dialect.ts';
import { sql, values, type Row } from '../../src/adapter/sql/statement.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { adapterOf } from '../support/adapter.ts';
import { ManualClock } from '../support/builders.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { forEachServer } from './staging-world.ts';

// A skip scan is correct only if the server seeks in the index. Otherwise it misses lanes, whose jobs never start.

interface Job extends LaneKey {
  readonly state: string;
  readonly dueAt: number;
}

const now = 500_000;
const rounds = 4;
const oddTexts = ['a', 'A', 'a ', 'a.b', 'ä', 'B', "it's", 'what?', 'back\\slash', '0', '00', '\uff5e', '😀'];
const versions = ['1', '10', '2', 'v', 'V'];
const priorities = [-2147483648, -1, 0, 1, 2147483647];

// In this order the table grows while its statistics are those of an empty one.
const cases = [
  { jobs: 0, names: 2, queues: 1, isAnalyzed: true },
  { jobs: 1, names: 1, queues: 1, isAnalyzed: false },
  { jobs: 3, names: 2, queues: 2, isAnalyzed: false },
  { jobs: 60, names: 13, queues: 4, isAnalyzed: false },
  { jobs: 1000, names: 1, queues: 1, isAnalyzed: false },
  { jobs: 300, names: 200, queues: 13, isAnalyzed: true },
];

forEachServer(server => {
  let orm: TestOrm;
  let seed = 1;
  beforeAll(async () => void (orm = await createOrm(server, jobEntities)));
  afterAll(() => dropOrm(orm));

  const below = (limit: number) => (seed = (seed * 48271) % 2147483647) % limit;
  const oneOf = <T>(items: readonly T[]) => items[below(items.length)]!;
  const someOf = <T>(items: readonly T[]) => [oneOf(items), ...items.filter(() => below(3) > 0)];

  test.each(cases)('finds the lanes of $jobs jobs with $names names in $queues queues', async each => {
    const { session, dialect } = adapterOf(orm.em, new ManualClock());
    const { tables } = session;
    const [names, queues] = [texts(each.names), texts(each.queues)];
    const jobs = Array.from({ length: each.jobs }, (_, index) => ({
      ...{ queue: oneOf(queues), name: oneOf(names), version: oneOf(versions), priority: oneOf(priorities) },
      ...{ state: index === 0 || below(4) > 0 ? 'queued' : oneOf(['failed', 'running']), dueAt: below(2 * now) },
    }));
    await orm.em.execute('delete from durable_job');
    if (jobs.length > 0) {
      const rows = jobs.map(({ queue, name, version, priority, state, dueAt }, id) => {
        return ['h'.repeat(64), id, queue, name, version, priority, state, dueAt, 0, '', '', 1, 1, 0, 0, '', 0, 1];
      });
      await session.write(sql`
        insert into durable_job (scope_hash, id, queue, name, version, priority, state, next_run_at, created_at, scope,
          payload, max_attempts, attempt_limit, attempt_count, failure_count, on_interrupt, progress, revision)
        ${values(rows)}
      `);
    }
    if (each.isAnalyzed) await orm.em.execute('analyze table durable_job');
    const heads = firstJobs(jobs);

    for (let round = 0; round < rounds; round++) {
      const start = round === 0 || heads.length === 0 ? -1 : below(heads.length);
      const poll = {
        definitions: someOf(names).flatMap(name => someOf(versions).map(version => ({ name, version }))),
        ...{ queues: round % 2 === 0 ? null : someOf(queues), depth: 1 + below(3), now },
      };

      const lanes = await session.write(dialect.nextLanes(tables, heads[start] ?? beforeAllLanes, 500));
      const polled = await session.write(dialect.pollLanes(tables, poll));

      expect(lanes.map(jobOf).map(laneOf)).toEqual(heads.slice(start + 1, start + 501).map(laneOf));
      expect(polled.map(jobOf).sort(inIndexOrder)).toEqual(requested(heads, poll));
    }
  });
});

function texts(count: number): string[] {
  return Array.from({ length: count }, (_, index) => oddTexts[index] ?? `name.${index}`);
}

function jobOf({ queue, name, version, priority, next_run_at }: Row): Job {
  return { queue, name, version, priority, state: 'queued', dueAt: Number(next_run_at) } as Job;
}

function laneOf({ queue, name, version, priority }: LaneKey): string {
  return JSON.stringify([queue, name, version, priority]);
}

function inIndexOrder(a: Job, b: Job): number {
  const by = (key: 'queue' | 'name' | 'version') => Buffer.compare(Buffer.from(a[key]), Buffer.from(b[key]));

  return by('queue') || by('name') || by('version') || b.priority - a.priority || a.dueAt - b.dueAt;
}

function firstJobs(jobs: readonly Job[]): Job[] {
  const queued = jobs.filter(job => job.state === 'queued').sort(inIndexOrder);

  return queued.filter((job, index) => index === 0 || laneOf(job) !== laneOf(queued[index - 1]!));
}

function requested(heads: readonly Job[], { definitions, queues, depth }: Poll): Job[] {
  const dueLanes = new Map<string, number>();

  return heads.filter(job => {
    const group = laneOf({ ...job, priority: 0 });
    const before = dueLanes.get(group) ?? 0;
    dueLanes.set(group, before + Number(job.dueAt <= now));
    const isDefined = definitions.some(({ name, version }) => name === job.name && version === job.version);

    return isDefined && before < depth && (queues?.includes(job.queue) ?? true);
  });
}
