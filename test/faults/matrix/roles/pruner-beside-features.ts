import type { App, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { handlersOf } from './executor.ts';
import { addFinished, role as pruner } from './pruner.ts';

const rows = ['SIGKILL', 'SIGSTOP'];
const spared = ['spared-member', 'spared-result'];
const preparedCells = new WeakSet<Cell>();

/**
 * The pruner's items, beside expired jobs that a batch and a failed child still need. A declared limit adds a third
 * condition to the statement that prunes, but not with the default retention, so interrupted jobs expire here.
 */
export const role: Role = {
  ...pruner,
  name: 'pruner beside other features',
  exemptionOn: (_, { name }) => (rows.includes(name) ? null : "the pruner's cell covers it"),

  create: app => {
    const handlers = [...handlersOf(app), app.jobs.handler(orderedOf(app.library), () => {})];
    return app.jobs.executor({ handlers, retention: { interrupted: '500d' } });
  },

  add: async (cell, ids, flaw) => {
    if (!preparedCells.has(cell)) {
      preparedCells.add(cell);
      await addSpared(cell);
    }
    await pruner.add(cell, ids, flaw);
  },

  audit: async cell => {
    const left = await cell.sql<{ id: string }>('select id from durable_job');
    const deleted = spared.filter(id => !left.some(job => job.id === id));

    return [...(await pruner.audit(cell)), ...deleted.map(id => `${id} was deleted while it was needed`)];
  },
};

function orderedOf({ defineJob }: App['library']) {
  return defineJob()({ name: 'ordered', limit: { key: () => 'account', ordered: true } });
}

async function addSpared(cell: Cell): Promise<void> {
  const addDependency = (child: string, parent: string) =>
    cell.sql(`
      insert into durable_job_dependency (scope_hash, job_id, parent_id)
      select scope_hash, '${child}', id from durable_job where id = '${parent}'`);

  await addFinished(cell, ['spared-member', 'spared-result'], 'succeeded', 40);

  await addFinished(cell, ['reader'], 'failed', 2);
  await cell.sql(`update durable_job set result = '1' where id = 'spared-result'`);
  await addDependency('reader', 'spared-result');

  await cell.jobs.submit(orderedOf(cell.library).create({}, { id: 'owner', notBefore: new Date('2100-01-01') }));
  await cell.sql(`
    insert into durable_job_step (scope_hash, job_id, job_created_at, name, kind, state, total, batch_id, created_at, updated_at)
    select scope_hash, id, created_at, 'members', 'batch', 'done', 1, 'batch 1', 1, 1 from durable_job where id = 'owner'`);
  await addDependency('batch 1', 'spared-member');
}
