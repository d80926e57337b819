import { describe, expect, test } from '@jest/globals';
import type { PrunesOrphanedSteps, Redo } from '../../../src/core/contracts/step-store.ts';
import type { Store } from '../../../src/core/contracts/store.ts';
import { cancelRow, cancelRows } from '../../../src/core/job/cancel-job.ts';
import { ownFailureOptionsOf } from '../../../src/core/job/failure-job.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { Jobs } from '../../../src/jobs.ts';
import { addSteps, approval, aStep, deadline, openWait, stepsOf } from '../../adapter/store/given-steps.ts';
import { ended, keyOf } from '../../adapter/store/given.ts';
import { Log } from '../../executor/support/log.ts';
import { aClaim, anExecutor, sendMail, someSubmissions } from '../../support/builders.ts';
import { dropOrm, type TestOrm } from '../../support/orm.ts';
import { databases } from './databases/index.ts';
import { addJobs, insert } from './rows.ts';

const hash = `'${scopeHash('')}'`;
const measured = /durable_job_step|durable_job\W* set (next_run_at|attempt_limit)|select j\.failure from/;
/** More of the fourteen lookups find a row, and the index is deeper. A scan of the rounds costs several times as much. */
const roundsSlack = 80;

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

  describe.each([1, 500])('beside the steps of %i other jobs', others => {
    test.each(['never', ...stale, 'with three rounds', 'freshly'])(
      'analyzed %s: finding the free round of a signal reads no more after 1,500 rounds than after 3',
      async when => {
        const orm = await database.create();
        try {
          await fill(orm, when, others);
          let cost = 0;
          await database.measure(orm, reading => {
            if (reading.statement.includes('last_closed')) cost += reading.cost + (reading.isCompiled ? 1e6 : 0);
          });
          const steps = stepsOf(new Jobs({ orm, logger: new Log(), notifications: false }));
          const costAfter = async (first: number, last: number, isAnalyzed: boolean) => {
            await addRounds(orm, first, last);
            if (isAnalyzed) await database.analyze(orm);
            cost = 0;
            expect((await steps.rounds({ scope: '', id: 'owner-1' }, 'item')).lastClosed).toBe(last);
            return cost;
          };

          const few = await costAfter(1, 3, when === 'with three rounds' || when === 'freshly');
          const many = await costAfter(4, 1500, when === 'freshly');

          expect(few).toBeGreaterThan(0);
          expect(many).toBeLessThanOrEqual(Math.min(few, 1000) + roundsSlack);
        } finally {
          await dropOrm(orm);
        }
      },
    );
  });

  async function fill(orm: TestOrm, when: string, size: number): Promise<void> {
    if (when === 'while empty') await database.analyze(orm);
    if (when === 'with only deleted rows') await analyzeDeletedRows(orm);
    await addOwners(orm, size);
    if (when === 'without steps') await database.analyze(orm);
    await addStepsOfOwners(orm, size);
  }

  async function costs(when: string, size: number): Promise<Record<string, number>> {
    const orm = await database.create();
    try {
      await fill(orm, when, size);
      if (when === 'freshly') await database.analyze(orm);

      const found: Record<string, number> = {};
      let call = '';
      await database.measure(orm, ({ statement, cost, rejectedPairs = 0, isCompiled }) => {
        if (call !== '' && measured.test(statement)) {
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
  await each('members', attempt => Array.fromAsync(steps.batches.releasedMembers(attempt)));
  await each('early signal', attempt => steps.signal(attempt, { ...approval, name: 'paid' }));
  await each('awaited signal', attempt => steps.signal(attempt, approval));
  await each('rounds', attempt => steps.rounds(attempt, 'approved'));
  const onCancel = cancelRow(cancelRows.declared, ownFailureOptionsOf(sendMail));
  await each('', attempt => steps.checkpoint(attempt, onCancel, 'sent'));
  await each('', attempt => store.settle([ended(attempt, 'failed')]));
  await each('redo', attempt => store.resurrect(keyOf(attempt), redo));
  await each('waits for a signal', () => jobs.admin.list({ states: ['queued'], waitsForSignal: true }));
  await each('cancel with onCancel', attempt => store.cancel(keyOf(attempt), {}));
  await each('marked owners', () => steps.batches.markedOwners(5));
  await each('unmark', attempt => steps.batches.unmarkOwner(attempt));
  await each('retry after onCancel', attempt => expect(store.retry(keyOf(attempt), {})).rejects.toThrow('onCancel'));
  await each('cancel jobs among', attempt =>
    (store as Store).cancelJobsAmong([attempt, { scope: '', id: 'owner-7' }, { scope: 'acme', id: 'owner-8' }]),
  );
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

/** Sent rounds of the signal `item`, for the first owner. */
async function addRounds(orm: TestOrm, first: number, last: number): Promise<void> {
  await insert(orm, 'durable_job_step', last - first + 1, {
    ...{ scope_hash: hash, job_id: `'owner-1'`, job_created_at: 1, created_at: 'i', updated_at: 'i' },
    ...{ name: `'item:' || (i + ${first - 1})`, kind: `'signal'`, state: `'sent'`, value: `'1'`, total: 2 },
  });
}

/** Leaves statistics with pages but no rows, from which PostgreSQL expects one row however much a table grows. */
async function analyzeDeletedRows(orm: TestOrm): Promise<void> {
  await addOwners(orm, 100);
  await addStepsOfOwners(orm, 100);
  await orm.em.execute('delete from durable_job; delete from durable_job_step; delete from durable_job_dependency');
  await orm.em.execute('analyze');
}
