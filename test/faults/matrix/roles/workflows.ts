import { setTimeout as delay } from 'node:timers/promises';
import type { EntityManager } from '@mikro-orm/core';
import type { JobOf } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import { append, trailSchema, type Trail } from '../../../support/trail.entity.ts';
import type { App, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { failBesideWrites } from '../harness/failing-branch.ts';
import type { Payload } from './executor.ts';
import { addItems, callOtherSystem, role as steps } from './steps.ts';

type Work = JobOf<ReturnType<typeof workOf>, EntityManager>;

/** A fault can use up attempts of a healthy step, so it gets as many as a job has by default. */
const healthy = { maxAttempts: 10 };
const doomed = { maxAttempts: 2 };

/**
 * An item is a workflow whose steps change entities and leave the flush to the library. It ends with a parallel saga, in
 * which two of three items compensate. Faults strike between the checkpoint of its first plain step and the commit.
 */
export const role: Role = {
  ...steps,
  name: 'entity workflows',
  isSampled: false,
  entities: [trailSchema],

  create: app => {
    const handler = app.jobs.handler(workOf(app.library, app.hasExtraStep), job => run(app, job));
    return app.jobs.executor({ handlers: [handler] });
  },
  add: (cell, ids, flaw) => addItems(cell, workOf(cell.library, false), ids, flaw),
  audit,
};

function workOf({ defineWorkflow }: App['library'], hasExtraStep: boolean) {
  const names = ['open', 'book', 'call', 'lines', 'charge', 'receipt', 'reserve', 'pack', 'refund'];
  return defineWorkflow<Payload>()({ name: 'work', steps: [...names, ...(hasExtraStep ? ['extra'] : [])] });
}

async function run(app: App, job: Work): Promise<void> {
  const { flaw } = job.payload;
  const order = `${job.id}/order`;

  await job.step('open', () => {
    app.recordStart(job.id, job.attempt);
    return append(job.em, order, 'open');
  });
  await job.transactionalStep('book', async em => {
    if (flaw === 'failing branch') await failBesideWrites(em as TestOrm['em'], job.id);
    await append(em, order, 'book');
  });
  if (app.hasExtraStep) await job.step('extra', () => {});
  await job.step('call', async () => {
    await append(job.em, order, 'call');
    return callOtherSystem(app, job);
  });
  let pageCalls = 0;
  await job.iterate('lines', 1, async (em, page) => {
    // Virtual time stands still in a loop that never waits, so an undetected cycle would hang the test.
    if (++pageCalls > 2) await delay(60_000, undefined, { signal: job.signal });
    await append(em, order, `page-${page}`);
    if (page === 1) return 2;
    return flaw === 'cursor cycle' ? 1 : null;
  });
  try {
    await job.parallel([() => pay(app, job), () => ship(job)]);
  } catch (error) {
    if (!(error instanceof app.library.StepFailedError)) throw error;
    await job.step('refund', () => append(job.em, `${job.id}/payment`, 'refund'));
  }
  await job.transactional(em => append(em, order, 'close'));
}

/** Has an unflushed change while the other branch commits and fails. */
async function pay({ recordStart }: App, job: Work): Promise<void> {
  const payment = `${job.id}/payment`;
  const charge = async () => {
    await append(job.em, payment, 'charge');
    recordStart(payment, job.attempt);
    await delay(1000);
  };

  await job.step('charge', charge, healthy);
  // The refund must also wait for a branch that is between two steps.
  await delay(500);
  await job.transactionalStep('receipt', em => append(em, payment, 'receipt'), healthy);
}

async function ship(job: Work): Promise<void> {
  const failing = failingStepOf(job.id);
  const optionsOf = (name: string) => (name === failing ? doomed : healthy);
  const work = async (name: string) => {
    await append(job.em, `${job.id}/stock`, name);
    if (job.em.isInTransaction()) await job.em.flush();
    if (name === failing) throw new Error('out of stock');
  };

  await job.step('reserve', () => work('reserve'), optionsOf('reserve'));
  await job.transactionalStep('pack', () => work('pack'), optionsOf('pack'));
}

function failingStepOf(id: string) {
  return (['none', 'reserve', 'pack'] as const)[Number(id.split('-')[1]) % 3]!;
}

async function audit(cell: Cell): Promise<string[]> {
  const jobs = await cell.sql<{ id: string; state: string }>('select id, state from durable_job');
  const attempts = await cell.sql<{ job_id: string; state: string }>('select job_id, state from durable_job_attempt');
  const stored = await cell.sql<StepRow>('select job_id, name, state from durable_job_step');
  const trails = new Map((await cell.sql<Trail>('select * from trail')).map(({ id, entries }) => [id, entries]));
  const escaped = await cell.sql<{ item: string }>('select item from effect');
  const starts = cell.starts.filter(start => !cell.forgottenStarts.has(start));

  return jobs.flatMap(({ id, state }) => {
    const isDone = state === 'succeeded';
    const own = stored.filter(({ job_id }) => job_id === id);
    const history = attempts.filter(({ job_id }) => job_id === id).map(attempt => attempt.state);
    const charges = starts.filter(start => start.id === `${id}/payment`).length;
    const setbacks =
      history.filter(each => each !== 'snoozed' && each !== 'succeeded').length +
      cell.log.filter(line => line.event === 'step_failed' && line.id === id && line.text.includes("'charge'")).length;
    const rules: Record<string, boolean> = {
      'is a good job, but was given up': isDone || id.startsWith('bad-'),
      'succeeded with an open step': !isDone || own.every(step => step.state === 'done'),
      'has an attempt that never ended': !history.includes('running'),
      'has a write that escaped a rollback': escaped.every(({ item }) => item !== id),
      [`charged ${charges} times after ${setbacks} failures and crashes`]: charges <= setbacks + 1,
      'has a change without its checkpoint, or the reverse': ['open', 'book', 'call'].every(
        name => own.some(step => step.name === name) === (trails.get(`${id}/order`) ?? '').includes(name),
      ),
    };
    for (const [row, expected] of Object.entries(trailsOf(id))) {
      const found = trails.get(`${id}/${row}`) ?? '';
      rules[`is ${state} with the ${row} [${found}]`] = isDone ? found === expected : expected.startsWith(found);
    }

    return Object.keys(rules).flatMap(violation => (rules[violation] ? [] : [`${id} ${violation}`]));
  });
}

function trailsOf(id: string): Record<string, string> {
  const failing = failingStepOf(id);

  return {
    order: 'open book call page-1 page-2 close',
    payment: failing === 'none' ? 'charge receipt' : 'charge receipt refund',
    stock: { none: 'reserve pack', reserve: '', pack: 'reserve' }[failing],
  };
}

interface StepRow {
  readonly job_id: string;
  readonly name: string;
  readonly state: string;
}
