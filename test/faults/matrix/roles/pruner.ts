import type { ItemState } from '../contracts.ts';
import { besideJobs } from '../harness/beside-jobs.ts';
import type { Cell } from '../harness/cell.ts';

const write = { verb: 'delete', table: 'durable_job' } as const;
const day = 86_400_000;
/** Jobs that the default retention keeps, with their state and age in days. */
const kept = [
  ['kept-recent', 'succeeded', 0],
  ['kept-last-day', 'cancelled', 29],
  ['kept-failed', 'failed', 400],
  ['kept-interrupted', 'interrupted', 400],
] as const;
const cellsWithKeptJobs = new WeakSet<Cell>();

/** An item is a job that succeeded more than 30 days ago. It is done when it has been deleted. */
export const role = besideJobs({
  name: 'pruner',
  capacity: 1000,
  latency: 660,
  write,
  flaws: { oversized: null, rejected: /refused by a trigger/, edited: null },

  add: async (cell, ids, flaw) => {
    if (!cellsWithKeptJobs.has(cell)) {
      cellsWithKeptJobs.add(cell);
      for (const [id, state, days] of kept) await addFinished(cell, [id], state, days);
    }
    await addFinished(cell, ids, 'succeeded', flaw === null ? 31 : 32);

    const edit = (change: string) => cell.sql(`update durable_job set ${change} where id like 'bad-%'`);
    if (flaw === 'rejected') await cell.refuse(`$row.id like 'bad-%'`);
    if (flaw === 'oversized') await edit(`payload = '"${'x'.repeat(10_000_000)}"'`);
    if (flaw === 'edited') await edit(`payload = '{not json', metadata = '{not json', finished_at = -1`);
  },

  states: async cell => {
    const left = new Set((await cell.sql<{ id: string }>('select id from durable_job')).map(({ id }) => id));
    return new Map([...cell.items.keys()].map((id): [string, ItemState] => [id, left.has(id) ? 'pending' : 'done']));
  },

  audit: async cell => {
    const left = await cell.sql<{ id: string }>(
      'select id from durable_job j join durable_job_attempt a on a.job_id = j.id',
    );
    const orphans = await cell.sql<{ job_id: string }>(
      'select job_id from durable_job_attempt where job_id not in (select id from durable_job)',
    );

    return [
      ...kept.filter(([id]) => !left.some(job => job.id === id)).map(([id]) => `${id} was deleted too early`),
      ...orphans.map(({ job_id }) => `${job_id} was deleted without its attempt`),
    ];
  },
});

export async function addFinished(cell: Cell, ids: readonly string[], state: string, days: number): Promise<void> {
  const { defineJob } = cell.library;
  const history = defineJob()({ name: 'history' });
  const at = (cell.now - days * day) * 1000;
  const added = `name = 'history' and state = 'queued'`;

  await cell.jobs.submit(ids.map(id => history.create({}, { id })));
  await cell.sql(`
    insert into durable_job_attempt (scope_hash, job_id, ordinal, token, executor_id, state, progress, started_at, ended_at)
    select scope_hash, id, 1, id, 'gone', '${state}', 0, ${at}, ${at} from durable_job where ${added}`);
  await cell.sql(`update durable_job set state = '${state}', attempt_count = 1, finished_at = ${at} where ${added}`);
}
