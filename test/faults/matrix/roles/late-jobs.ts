import type { App, Role } from '../contracts.ts';
import { failureHandlerOf, role as failureJobs, definitionsOf } from './failure-jobs.ts';

/**
 * An item is a rate-limited job that is too late, and is done when its failure job has committed an effect. Faults
 * strike in the transaction that expires it.
 */
export const role: Role = {
  ...failureJobs,
  name: 'late jobs',
  isSampled: false,
  flaws: {},
  exemptionOn: (_, { name }) =>
    ['SIGKILL', 'lost COMMIT replies'].includes(name) ? null : "the executor's cell covers it",

  create: app => {
    const work = app.jobs.handler(workOf(app.library), ({ id, attempt }) => app.recordStart(id, attempt));
    return app.jobs.executor({ handlers: [work, failureHandlerOf(app)] });
  },

  add: async (cell, ids) => {
    const work = workOf(cell.library);
    await cell.jobs.submit(ids.map(id => work.create({ flaw: null }, { id, notBefore: new Date(cell.now - 2000) })));
  },

  audit: async cell => [...(await failureJobs.audit(cell)), ...cell.starts.map(({ id }) => `${id} ran too late`)],
};

function workOf(library: App['library']) {
  return library.defineJob<{ flaw: null }>()({
    name: 'work',
    expiresAfter: '1s',
    limit: { rate: { max: 2, per: '1m' } },
    onFailure: definitionsOf(library).failed,
  });
}
