import { describe, expect, test } from '@jest/globals';
import type { PrunesOrphanedSteps, Redo } from '../../src/core/contracts/step-store.ts';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { Jobs } from '../../src/jobs.ts';
import { addSteps, approval, aStep, deadline, openWait, stepsOf } from '../adapter/store/given-steps.ts';
import { ended, keyOf } from '../adapter/store/given.ts';
import { Log } from '../executor/support/log.ts';
import { aClaim, anExecutor, someSubmissions } from '../support/builders.ts';
import { dropOrm, type TestOrm } from '../support/orm.ts';
import { databases } from './databases/index.ts';
import { addJobs, insert } from './rows.ts';

const hash = `'${scopeHash('')}'`;

describe.each(databases.filter(({ database }) => database.isMeasurable))('on $driver', ({ driver, database }) => {
  const stale = [
    ...(driver === 'postgresql' ? ['while empty', 'with only deleted rows'] : []),
    ...(driver === 'sqlite' ? [] : ['without steps']),
  ];

  test.each(['never', ...stale, 'freshly'])(
    'analyzed %s: the statements of steps and signals read no more with ten times the jobs and steps',
    async when => {
      const small = await costs(when, 500);
      const large = await costs(when, 5000);

      const grown = Object.keys(large).filter(call => large[call]! > 2 * small[call]! + database.slack);
      expect(grown.map(call => `${call}: ${small[call]} -> ${large[call]}`)).toEqual([]);
    },
    300_000,
  );

  async function costs(when: string, size: number): Promise<Record<string, number>> {
    const orm = await database.create();
    try {
      if (when === 'while empty') await database.analyze(orm);
      if (when === 'with only deleted rows') await analyzeDeletedRows(orm);
      await addOwners(orm, size);
      if (when === 'without steps') await database.analyze(orm);
      await addStepsOfOwners(orm, size);
      if (when === 'freshly') await database.analyze(orm);

      const found: Record<string, number> = {};
      let call = '';
      await database.measure(orm, ({ statement, cost, rejectedPairs = 0, isCompiled }) => {
        if (call !== '' && /durable_job_step|durable_job\W* set (next_run_at|attempt_limit)/.test(statement)) {
          found[call] = (found[call] ?? 0) + cost + rejectedPairs + (isCompiled ? 100 * size : 0);
        }
      });
      const names = await run(new Jobs({ orm, logger: new Log(), notifications: false }), name => void (call = name));

      expect(Object.keys(found)).toEqual(names);
      return found;
    } finally {
      await dropOrm(orm);
    }
  }
});

/** Makes each call for ten jobs, because PostgreSQL may replace the plan of a prepared statement after five. */
async function run(jobs: Jobs, measure: (name: string) => void): Promise<string[]> {
  const { store } = jobs;
  const steps = stepsOf({ store });
  await store.register(anExecutor({ id: 'executor-1', leaseUntil: Number.MAX_SAFE_INTEGER }));
  await store.submit(someSubmissions(10));
  const { attempts } = await store.claim(aClaim());
  const names: string[] = [];
  const each = async (name: string, call: (attempt: (typeof attempts)[number]) => Promise<unknown>) => {
    measure(name);
    for (const attempt of attempts) await call(attempt);
    measure('');
    if (name !== '') names.push(name);
  };
  const redo: Redo & { priority?: number } = { redo: ['charge', 'labels'] };
  const finishedBefore = { succeeded: deadline, failed: null, cancelled: null, interrupted: null };

  await each('checkpoint', attempt => steps.checkpoint(attempt, aStep({ name: 'book' })));
  const [book, pack] = [aStep({ name: 'book' }), aStep({ name: 'pack' })];
  await each('after a step', attempt => steps.checkpoint(attempt, pack, 'open', [book]));
  await each('after parallel steps', attempt =>
    steps.checkpoint(attempt, aStep({ name: 'ship' }), 'open', [book, pack]),
  );
  await each('', attempt => addSteps({ store }, attempt, ['a', 'b']).then(() => steps.checkpoint(attempt, openWait)));
  await each('history', attempt => steps.history(attempt));
  await each('one step', attempt => steps.history(attempt, 'book'));
  await each('renew', attempt => steps.renew(attempt, null));
  await each('arm', attempt => steps.arm(attempt, deadline));
  await each('batch owners', ({ id }) => steps.batches.ownersAmong('', [id, 'owner-7', 'owner-8']));
  await each('owners of a member', () => steps.batches.ownersOf('', 'a'));
  await each('early signal', attempt => steps.signal(attempt, { ...approval, name: 'paid' }));
  await each('awaited signal', attempt => steps.signal(attempt, approval));
  await each('', attempt => store.settle([ended(attempt, 'failed')]));
  await each('redo', attempt => store.resurrect(keyOf(attempt), redo));
  await each('waits for a signal', () => jobs.admin.list({ states: ['queued'], waitsForSignal: true }));
  await each('', attempt => store.cancel(keyOf(attempt), {}));
  await each('purge', attempt => store.purge([keyOf(attempt)], ['cancelled']));
  await each('prune', () => store.prune({ finishedBefore, executorsBefore: 0, limit: 5 }));
  let after = '';
  await each('orphans', async () => {
    after = (await (store as unknown as PrunesOrphanedSteps).pruneOrphanedSteps(after, 20))!;
  });

  return names;
}

function addOwners(orm: TestOrm, count: number): Promise<unknown> {
  return addJobs(orm, 'owner', count, { state: `'succeeded'`, attempt_count: 1, created_at: 'i', finished_at: 'i' });
}

/** A step and a batch for each owner, and for as many deleted jobs with the same ids. */
async function addStepsOfOwners(orm: TestOrm, count: number): Promise<void> {
  for (const createdAt of ['i', '0']) {
    const batchId = `'batch ' || i || '-' || ${createdAt}`;
    const step = { scope_hash: hash, job_id: `'owner-' || i`, job_created_at: createdAt, state: `'done'`, total: 1 };
    const times = { created_at: 'i', updated_at: 'i' };

    await insert(orm, 'durable_job_step', count, { ...step, ...times, name: `'charge'`, kind: `'step'` });
    await insert(orm, 'durable_job_step', count, {
      ...step,
      ...times,
      name: `'labels'`,
      kind: `'batch'`,
      batch_id: batchId,
    });
    await insert(orm, 'durable_job_dependency', count, {
      scope_hash: hash,
      job_id: batchId,
      parent_id: `'member-' || i`,
    });
  }
}

/** Leaves statistics with pages but no rows, from which PostgreSQL expects one row however much a table grows. */
async function analyzeDeletedRows(orm: TestOrm): Promise<void> {
  await addOwners(orm, 100);
  await addStepsOfOwners(orm, 100);
  await orm.em.execute('delete from durable_job; delete from durable_job_step; delete from durable_job_dependency');
  await orm.em.execute('analyze');
}
