import { setTimeout as delay } from 'node:timers/promises';
import type { EntityManager } from '@mikro-orm/core';
import type { JobDefinition, RunningJob } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import type { App, Flaw, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { failBesideWrites } from '../harness/failing-branch.ts';
import { payloadOf, role as executor, type Payload } from './executor.ts';

const sameAsExecutor = [
  'many items hang without a timeout',
  'one item is oversized',
  'a few items were edited by SQL',
  'many items were edited by SQL',
];
const pages = [1, 2];
/** Longer than any clock jump, so a lost wake-up leaves its item pending. */
const timeout = '365d';
const everyEffect = ['book', 'close 2 approved', ...pages.flatMap(page => [`member ${page}`, `page ${page}`])].sort();

/**
 * An item is a job with every kind of step: it stages a batch in pages, and waits for it and for a signal that another
 * job sends. Faults strike between the checkpoint of its first step and the commit.
 */
export const role: Role = {
  ...executor,
  name: 'steps',
  hasSteps: true,
  write: { verb: 'insert', table: 'durable_job_step' },
  flaws: {
    ...executor.flaws,
    'unstorable step': /can't store the step "call"/,
    'cursor cycle': /"lines" returned the cursor of an earlier page/,
  },
  exemptionOn: (_, { name }) => (sameAsExecutor.includes(name) ? "the executor's cell covers it" : null),

  create: app => {
    const { member } = plainDefinitionsOf(app.library);
    const finish = app.jobs.handler(member, async job => {
      await delay(1000, undefined, { signal: job.signal });
      await job.transactional(em => record(em, job.payload.owner, `member ${job.payload.page}`, job.attempt));
    });

    return app.jobs.executor({ handlers: [finish, ...stepHandlersOf(app)] });
  },

  add: (cell, ids, flaw) => addItems(cell, workOf(cell.library), ids, flaw),

  audit: async cell => {
    const jobs = await cell.sql<{ id: string; state: string }>(`select id, state from durable_job where name = 'work'`);
    const effects = await cell.sql<{ item: string }>('select item from effect');
    const steps = await cell.sql<{ job_id: string; state: string }>('select job_id, state from durable_job_step');
    const starts = cell.starts.filter(start => !cell.forgottenStarts.has(start));
    const attempts = await cell.sql<AttemptRow>('select job_id, ordinal, state from durable_job_attempt');

    return jobs.flatMap(({ id, state }) => {
      const own = effects.flatMap(({ item }) => (item.startsWith(`${id}/`) ? [item.slice(id.length + 1)] : [])).sort();
      const calls = starts.filter(start => start.id === id).map(({ attempt }) => attempt);
      const history = attempts.filter(({ job_id }) => job_id === id);
      const isDone = state === 'succeeded';
      const rules: Record<string, boolean> = {
        'is a good job, but was given up': isDone || id.startsWith('bad-'),
        [`is ${state} with the effects [${own.join()}]`]: isDone
          ? own.join() === everyEffect.join()
          : new Set(own).size === own.length,
        'succeeded with an open step': !isDone || steps.every(step => step.job_id !== id || step.state === 'done'),
        'ran a step twice in one attempt': new Set(calls).size === calls.length,
        'has an attempt that never ended': history.every(each => each.state !== 'running'),
      };

      return Object.keys(rules).flatMap(violation => (rules[violation] ? [] : [`${id} ${violation}`]));
    });
  },
};

export async function addItems(
  cell: Cell,
  work: Pick<JobDefinition<Payload, Payload>, 'create'>,
  ids: readonly string[],
  flaw: Flaw | null,
): Promise<void> {
  await cell.jobs.submit(
    ids.map((id, index) =>
      work.create(payloadOf(flaw, index), {
        id,
        ...(flaw === 'hangs' && { timeout: '10s' }),
        ...(flaw === 'kills, not repeatable' && { onInterrupt: 'hold' }),
      }),
    ),
  );
  if (flaw === 'rejected') await cell.refuse(`$row.job_id like 'bad-%' and $row.name = 'lines'`);
}

function stepHandlersOf(app: App) {
  const { library, jobs, hasExtraStep } = app;
  const { member, approver } = plainDefinitionsOf(library);
  const work = workOf(library, hasExtraStep);

  const run = jobs.handler(work, async job => {
    const { flaw } = job.payload;
    await job.transactionalStep('book', async em => {
      if (flaw === 'failing branch') await failBesideWrites(em as TestOrm['em'], `${job.id}/branch`);
      await record(em, job.id, 'book', job.attempt);
    });
    if (hasExtraStep) await job.step('extra', () => {});
    await job.step('call', () => callOtherSystem(app, job));
    let pageCalls = 0;
    await job.iterate('lines', 1, async (em, page) => {
      // Virtual time stands still in a loop that never waits, so an undetected cycle would hang the test.
      if (++pageCalls > pages.length) await delay(60_000, undefined, { signal: job.signal });
      await record(em, job.id, `page ${page}`, job.attempt);
      await job.stageBatch(em, 'members', [member.create({ owner: job.id, page })]);
      if (page === 1) await jobs.stage(em, approver.create(job.id));
      if (page < pages.length) return page + 1;
      return flaw === 'cursor cycle' ? 1 : null;
    });
    const { succeeded } = await job.waitForBatch('members', { timeout });
    const approval = await job.waitForSignal('approved', { timeout });
    await job.sleep('cool-off', '1s');
    await job.transactionalStep('close', em =>
      record(em, job.id, `close ${succeeded} ${approval?.value as string}`, job.attempt),
    );
  });
  // Some signals arrive before the wait, and some after the job has suspended.
  const approve = jobs.handler(approver, async job => {
    await delay((Number(job.payload.split('-')[1]) % 2) * 3000, undefined, { signal: job.signal });
    await job.transactional(async em => void (await jobs.in(em).signal(work, job.payload, 'approved', 'approved')));
  });

  return [run, approve];
}

/** The callback of the step `call`, which has most of an item's flaws. */
export async function callOtherSystem(
  { recordStart, hang }: App,
  job: RunningJob<Payload, unknown>,
): Promise<string | undefined> {
  const { flaw, seconds } = job.payload;
  recordStart(job.id, job.attempt);
  if (flaw === 'throws') throw new Error('the handler is broken');
  if (flaw === 'hangs') await hang();
  if (flaw?.startsWith('kills')) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 500);
  await delay(seconds * 1000, undefined, { signal: job.signal });
  return flaw === 'unstorable step' ? '5 €' : undefined;
}

function workOf({ defineWorkflow }: App['library'], hasExtraStep = false) {
  const steps = ['book', 'call', 'lines', 'members', 'cool-off', 'close', ...(hasExtraStep ? ['extra'] : [])];
  return defineWorkflow<Payload>()({ name: 'work', steps, signals: { approved: true } });
}

function plainDefinitionsOf({ defineJob }: App['library']) {
  return {
    member: defineJob<{ owner: string; page: number }>()({ name: 'member', onInterrupt: 'requeue' }),
    approver: defineJob<string>()({ name: 'approver', onInterrupt: 'requeue' }),
  };
}

async function record(em: EntityManager, id: string, effect: string, attempt: number): Promise<void> {
  await (em as TestOrm['em']).execute('insert into effect (item, attempt) values (?, ?)', [`${id}/${effect}`, attempt]);
}

interface AttemptRow {
  readonly job_id: string;
  readonly ordinal: number;
  readonly state: string;
}
