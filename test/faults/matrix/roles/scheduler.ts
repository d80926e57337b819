import { declaredSchedule, withSchedule } from '../../../../src/core/recurring/recurring-options.ts';
import type { ItemState, Role } from '../contracts.ts';
import { besideJobs } from '../harness/beside-jobs.ts';
import type { Cell } from '../harness/cell.ts';
import { handlersOf } from './executor.ts';

const write = { verb: 'insert', table: 'durable_job' } as const;
const edits = [`cron = 'now and then'`, `time_zone = 'Nowhere/Land'`, `metadata = '{not json'`];
const minute = 60_000;

/**
 * An item is a recurring job with one occurrence, three seconds from now. Two more must keep firing every minute: the clock, and
 * an interval that the executor declares.
 */
const scheduler = besideJobs({
  name: 'scheduler',
  capacity: 100,
  latency: 90,
  write,
  flaws: { oversized: null, rejected: /refused by a trigger/, edited: /schedule_broken/ },

  add: async (cell, ids, flaw) => {
    const { defineJob } = cell.library;
    const job = defineJob()({ name: 'idle', onInterrupt: 'requeue' }).create({});
    const due = new Date(cell.now + (flaw === null ? 3000 : 2000));
    const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} ${due.getUTCDate()} 1 *`;
    for (const id of ids) await cell.jobs.recurring.upsert(id, { cron, job });
    await cell.jobs.recurring.upsert('clock', { cron: '* * * * *', job });

    if (flaw === 'rejected') await cell.refuse(`$row.recurring_id like 'bad-%'`);
    if (flaw === 'oversized') await edit(cell, ids, [`payload = '"${'x'.repeat(10_000_000)}"'`]);
    if (flaw === 'edited') await edit(cell, ids, edits);
  },

  repair: async (cell, ids) => {
    await edit(cell, ids, [`cron = '0 0 1 1 *', time_zone = 'UTC', metadata = null`]);
  },

  states: async cell => {
    const schedules = await cell.sql<{ id: string; next_fire_at: string; last_fire_at: string | null }>(
      'select id, next_fire_at, last_fire_at from durable_recurring_job',
    );

    return new Map(
      schedules.map(({ id, next_fire_at, last_fire_at }): [string, ItemState] => {
        const isOnTime = Math.abs(Number(next_fire_at) / 1000 - cell.now) <= minute;
        return [id, (id.endsWith('clock') ? isOnTime : last_fire_at !== null) ? 'done' : 'pending'];
      }),
    );
  },

  audit: async cell => {
    const violations = await cell.sql<{ violation: string }>(`
      select concat(recurring_id, ' has several jobs for one occurrence') as violation
      from durable_job where recurring_id is not null group by recurring_id, initial_not_before having count(*) > 1
      union all
      select concat(id, ' moved on without a job') from durable_recurring_job r
      where last_fire_at is not null
        and not exists (select 1 from durable_job j where j.recurring_id = r.id and j.initial_not_before = r.last_fire_at)`);

    return violations.map(({ violation }) => violation);
  },
});

export const role: Role = {
  ...scheduler,
  create: app => {
    const clock = app.library.defineJob()({ name: 'clock', onInterrupt: 'requeue' });
    const handler = app.jobs.handler(clock, () => {});
    const declaring = withSchedule(handler, declaredSchedule(clock, {}, { every: '1m' }, 0));

    return app.jobs.executor({ handlers: [...handlersOf(app), declaring] });
  },
};

async function edit(cell: Cell, ids: readonly string[], changes: readonly string[]): Promise<void> {
  for (const [index, id] of ids.entries()) {
    await cell.sql(`update durable_recurring_job set ${changes[index % changes.length]} where id = ?`, [id]);
  }
}
