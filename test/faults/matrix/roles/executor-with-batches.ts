import type { BatchedJob } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import type { App, Role } from '../contracts.ts';
import { auditBatches, batching, handleBatch } from '../harness/batches.ts';
import { definitionsOf, role as executor, payloadOf, spoil, type Payload } from './executor.ts';

/** The executor's items, handled by `transactionalBatch()`. */
export const role: Role = {
  ...executor,
  ...batching,
  name: 'executor with batches',
  flaws: { ...executor.flaws, throws: /a member is broken/ },
  exemptions: {},
  exemptionOn: ({ hasSingleWriter }, { name }) =>
    hasSingleWriter && /^many items hang|^callbacks take longer/.test(name)
      ? 'such callbacks hold the write lock, which is the outage of another row'
      : null,

  create: app => {
    const { work, timed, withResult } = definitionsOf(app.library);
    const run = app.library.transactionalBatch<Payload, unknown, never>(
      {},
      (em, jobs) => handle(app, em, jobs) as never,
    );
    return app.jobs.executor({ handlers: [work, timed, withResult].map(each => app.jobs.handler(each, run)) });
  },

  add: async (cell, ids, flaw) => {
    const { work, timed, withResult } = definitionsOf(cell.library);
    // Good jobs share a batch with bad ones only if they have the same definition.
    const usual = [...cell.items.values()].includes('hangs') ? timed : work;
    const submissions = ids.map((id, index) => {
      const onInterrupt = index % 2 === 0 && flaw !== 'kills, not repeatable' ? 'requeue' : 'hold';
      // A callback holds SQLite's write lock, so there it takes no time.
      const payload = { ...payloadOf(flaw, index), ...(cell.database.hasSingleWriter && { seconds: 0 }) };
      return (!flaw && index % 15 === 1 ? withResult : usual).create(payload, { id, onInterrupt });
    });
    await cell.jobs.submit(submissions);
    await spoil(cell, ids, flaw);
  },

  audit: async cell => [
    ...(await executor.audit(cell)),
    ...(await auditBatches(cell, await cell.sql('select id from durable_job where failure_count > 0'))),
  ],
};

async function handle(app: App, em: unknown, jobs: ReadonlyArray<BatchedJob<Payload>>): Promise<number[]> {
  const members = jobs.map(({ id, attempt, payload }) => ({ id, attempt, ...payload }));
  await handleBatch(app, em as TestOrm['em'], members, jobs[0]!.signal);

  return jobs.map(({ attempt }) => attempt);
}
