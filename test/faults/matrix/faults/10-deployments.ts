import type { Fault } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { check, expectAlarm, expectStop } from '../harness/invariants.ts';

const exemption: Fault['exemption'] = role => (role.hasSteps ? null : 'its items have no steps');

export const faults: Fault[] = [
  {
    name: 'deployment: graceful restart',
    exemption: role => (role.hasSteps || role.name === 'limited jobs' ? null : 'the cell of two SIGTERMs covers it'),
    run: async cell => {
      await leaveUnfinished(cell, false);
      await cell.spawn();
    },
  },
  {
    name: 'deployment: a step is added',
    exemption,
    run: async cell => {
      await leaveUnfinished(cell, false);
      await cell.spawn({ hasExtraStep: true });
    },
  },
  {
    name: 'deployment: an added step is rolled back',
    exemption,
    run: async cell => {
      await leaveUnfinished(cell, false);
      await removeAndRestoreStep(cell);
    },
  },
  { name: 'deployment: a step is removed, and that is rolled back', exemption, run: removeAndRestoreStep },
];

/** Runs a release, and stops it gracefully in the middle of a backlog. */
async function leaveUnfinished(cell: Cell, hasExtraStep: boolean): Promise<void> {
  const before = cell.starts.length;
  await cell.addBacklog();
  const worker = await cell.spawn({ hasExtraStep });
  const withStep = `select j.id from durable_job j join durable_job_step s on s.job_id = j.id
    where s.name = 'extra' and j.finished_at is null`;
  const hasBegun = async () => cell.starts.length > before && (!hasExtraStep || (await cell.sql(withStep)).length > 0);
  await cell.until('Progress: the first start', 60, hasBegun, 0.25);
  await expectStop(cell, worker);
}

async function removeAndRestoreStep(cell: Cell): Promise<void> {
  await leaveUnfinished(cell, true);
  const worker = await cell.spawn();
  await cell.pass(60);
  await expectAlarm(cell);

  const failed = await cell.sql<{ id: string }>('select id from durable_job where failure_count > 0');
  check(
    'Safety',
    failed.map(({ id }) => `${id} has used an attempt`),
  );
  await expectStop(cell, worker);
  await cell.spawn({ hasExtraStep: true });
}
