import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import type { App, Flaw, ItemState, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';

const rows = ['SIGKILL', 'lost COMMIT replies', 'many items kill the process'];

/**
 * An item is a job that fails or is interrupted, and is done when its failure job has committed an effect. Faults strike
 * between the insert of a failure job and its commit.
 */
export const role: Role = {
  name: 'failure jobs',
  capacity: 10,
  latency: 30,
  write: { verb: 'insert', table: 'durable_job' },
  flaws: { 'kills, not repeatable': /lease_lapsed/, slow: null },
  exemptionOn: (_, { name }) => (rows.includes(name) ? null : "the executor's cell covers it"),

  create: ({ library, jobs }) => {
    const { work } = definitionsOf(library);
    const fail = jobs.handler(work, async ({ payload: { flaw }, signal }) => {
      if (flaw?.startsWith('kills')) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 500);
      await delay(flaw === 'slow' ? 150_000 : 2000, undefined, { signal });
      throw new library.PermanentError('refused');
    });

    return jobs.executor({ handlers: [fail, failureHandlerOf({ library, jobs })] });
  },

  add: async (cell, ids, flaw) => {
    const { work } = definitionsOf(cell.library);
    const mayRepeat = (index: number) => index % 2 === 0 && flaw !== 'kills, not repeatable';
    await cell.jobs.submit(
      ids.map((id, index) => work.create({ flaw }, { id, onInterrupt: mayRepeat(index) ? 'requeue' : 'hold' })),
    );
  },

  states: async cell => {
    const handled = new Set(await effectsOf(cell));
    const jobs = await cell.sql<{ id: string }>(`select id from durable_job where name = 'work'`);
    return new Map<string, ItemState>(jobs.map(({ id }) => [id, handled.has(id) ? 'done' : 'pending']));
  },

  audit: async cell => {
    const jobs = await cell.sql<JobRow>('select id, name, state, failure_reason, failure from durable_job');
    const failures = jobs.flatMap(({ failure }) => (failure === null ? [] : [JSON.parse(failure) as Failure]));
    const effects = await effectsOf(cell);

    return jobs
      .filter(({ name }) => name === 'work')
      .flatMap(({ id, state, failure_reason: reason }) => {
        const reported = failures.filter(each => each.id === id).map(each => `${each.state} ${each.reason}`);
        const count = effects.filter(item => item === id).length;
        const ending = state === 'cancelled' ? 'interrupted cancel_requested' : `${state} ${reason}`;
        return reported.join() === ending && count === 1
          ? []
          : [`${id} is ${state} (${reason}), with the failure jobs [${reported.join()}] and ${count} effects`];
      });
  },
};

export function failureHandlerOf({ library, jobs }: Pick<App, 'library' | 'jobs'>) {
  return jobs.handler(definitionsOf(library).failed, job =>
    job.transactional(async em => {
      const values = [job.failure!.id, job.attempt];
      await (em as TestOrm['em']).execute('insert into effect (item, attempt) values (?, ?)', values);
    }),
  );
}

export function definitionsOf({ defineJob }: App['library']) {
  const failed = defineJob<Payload>()({ name: 'work.failed', onInterrupt: 'requeue' });
  return { failed, work: defineJob<Payload>()({ name: 'work', onInterrupt: 'hold', onFailure: failed }) };
}

async function effectsOf(cell: Cell): Promise<string[]> {
  return (await cell.sql<{ item: string }>('select item from effect')).map(({ item }) => item);
}

interface Payload {
  readonly flaw: Flaw | null;
}

interface JobRow {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly failure_reason: string | null;
  readonly failure: string | null;
}

interface Failure {
  readonly id: string;
  readonly state: string;
  readonly reason: string;
}
