import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { type EventSubscriber } from '@mikro-orm/core';
import { defineJob, defineWorkflow, type JobOf } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Note } from '../executor/support/note.entity.ts';
import { fail, ignore } from '../features/steps/flow.ts';
import { forEachDatabase, type Em, type StepWorld } from '../features/steps/support.ts';
import { isMysql, mikroOrmMajor, type Driver } from '../support/orm.ts';
import { aMessage } from '../unit-of-work/world.ts';

/** `kit` is a job or step in the transaction of a test. */
type Kind = 'job' | 'kit' | 'unit';
type Work = (em: Em) => Promise<undefined>;
/** @returns the error with which the transaction failed */
type Caller = (world: StepWorld, work: Work) => Promise<unknown>;

interface Protection {
  readonly appliesTo?: (kind: Kind, driver: Driver) => boolean;
  /** The callback has inserted the note `n` before this runs. */
  readonly work: (em: Em, world: StepWorld) => unknown;
  readonly expected: Expected;
  /** Where units of work differ. */
  readonly inUnit?: Expected;
}

interface Expected {
  /** Absent if the transaction commits. */
  readonly error?: object;
  readonly notes?: string[];
  readonly staged?: 'queued';
  readonly logged?: string[];
}

const workflow = defineWorkflow<null>()({ name: 'workflow', steps: ['a'], retry: false });
const plain = defineJob<null>()({ name: 'plain', retry: false });
const next = defineJob<number>()({ name: 'next' });

const methods = {
  'job.transactional()': (job, work) => job.transactional(work),
  'a transactional step': (job, work) => job.transactionalStep('a', work),
  'a page': (job, work) => job.iterate('a', 0, work),
} satisfies Record<string, (job: JobOf<typeof workflow, Em>, work: Work) => Promise<unknown>>;

const callers: Array<[string, Kind, Caller]> = [
  ...inJob(plain, 'job.transactional()'),
  ...inJob(workflow, 'job.transactional()'),
  ...inJob(workflow, 'a transactional step'),
  ...inJob(workflow, 'a page'),
  ['execute()', 'unit', ({ jobs }, work) => jobs.unitOfWork.execute(({ em }) => work(em)).catch(error => error)],
  [
    'consume()',
    'unit',
    async ({ jobs }, work) => {
      const result = await jobs.unitOfWork.consume(aMessage(), 'billing', ({ em }) => work(em));
      return 'error' in result ? result.error : undefined;
    },
  ],
];

const boom = { error: { message: 'boom' } };
const refused = {
  // MikroORM 6 emits no events for a savepoint, and the MySQL driver of 7 none for its release.
  appliesTo: (kind: Kind, driver: Driver) => kind !== 'kit' || (mikroOrmMajor === 7 && !isMysql(driver)),
  expected: { error: { code: 'TRANSACTION_CONTROL' } },
  inUnit: { error: { code: 'UNIT_ROLLED_BACK', cause: { code: 'UNIT_CONTROL' } } },
};
const conflict = { appliesTo: (kind: Kind) => kind !== 'kit', expected: { error: { code: 'SAVEPOINT_CONFLICT' } } };

const protections: Record<string, Protection> = {
  'unflushed changes commit': { work: em => note(em, 'o'), expected: { notes: ['n', 'o'] } },
  'an error of the callback rolls back': { work: () => fail(), expected: boom },
  'an error of the last flush hook rolls back': { work: em => on(em, { afterFlush: () => fail() }), expected: boom },
  'a caught commit() rolls back': { ...refused, work: em => em.commit().catch(ignore) },
  'a caught rollback() rolls back': { ...refused, work: em => em.rollback().catch(ignore) },
  'a caught begin() rolls back': { ...refused, appliesTo: () => true, work: em => em.begin().catch(ignore) },
  'a detached EntityManager is not flushed': {
    ...refused,
    appliesTo: () => true,
    work: em => (on(em, { beforeFlush: () => fail() }), em.resetTransactionContext()),
  },
  "a fork can't commit the transaction": {
    ...refused,
    work: em => em.fork({ keepTransactionContext: true }).commit().catch(ignore),
  },
  "a flush hook can't commit the transaction": {
    ...refused,
    work: em => onFinalFlush(em, () => em.fork({ keepTransactionContext: true }).commit().catch(ignore)),
  },
  "the commit waits for a stage() that wasn't awaited": {
    work: (em, { jobs }) => void jobs.stage(em, next.create(1, { id: 'next' })),
    expected: { notes: ['n'], staged: 'queued' },
  },
  "a failed stage() that wasn't awaited rolls back": {
    appliesTo: refused.appliesTo,
    work: (em, { jobs }) => [1, 2].forEach(payload => void jobs.stage(em, next.create(payload, { id: 'next' }))),
    expected: { error: { code: 'JOB_IDENTITY_CONFLICT' } },
  },
  'a savepoint that undoes a staged job rolls back': {
    expected: conflict.expected,
    work: async (em, { jobs }) => {
      const rollBack = await openSavepoint(em);
      await jobs.stage(em, next.create(1, { id: 'next' }));
      await rollBack();
    },
  },
  'a savepoint that undoes the final flush rolls back': {
    ...conflict,
    work: async em => {
      onFinalFlush(em, await openSavepoint(em));
      note(em, 'o');
    },
  },
  "a hook's savepoint that undoes the outcome rolls back": {
    ...conflict,
    // No hook runs between a unit's outcome and its last check.
    appliesTo: kind => kind === 'job',
    work: em => onFinalFlush(em, async () => void (beforeCommit = await openSavepoint(em))),
  },
  'a caught statement error is no success on PostgreSQL': {
    appliesTo: (_, driver) => driver === 'postgresql',
    work: em => em.execute('select * from nowhere').catch(ignore),
    expected: { error: { code: '25P02' } },
    inUnit: { error: { code: 'UNIT_ROLLED_BACK' } },
  },
  'a caught flush error rolls back only a unit': {
    work: async em => {
      on(em, { beforeCreate: () => fail() });
      note(em, 'o');
      await em.flush().catch(() => em.clear());
    },
    expected: { notes: ['n'] },
    inUnit: { error: { code: 'UNIT_ROLLED_BACK' } },
  },
  'what a hook persists after the final flush is written, except by a unit': {
    work: em => onFinalFlush(em, () => note(em, 'o')),
    expected: { notes: ['n', 'o'] },
    inUnit: { notes: ['n'] },
  },
};

/** These run once, before the library's own subscriber. */
let beforeCommit: (() => Promise<void>) | undefined;
const afterEnd: Array<() => void> = [];
const subscriber: EventSubscriber = {
  beforeTransactionCommit: () => beforeCommit?.().finally(() => (beforeCommit = undefined)),
  afterTransactionCommit: () => afterEnd.pop()?.(),
  afterTransactionRollback: () => afterEnd.pop()?.(),
};

forEachDatabase(
  world => {
    beforeEach(async () => void (await world.orm.em.execute('delete from durable_inbox_message')));

    test.each([0, 10, 20, 30])(
      'a savepoint that begins %i microtasks late never undoes only the outcome',
      async ticks => {
        const rollBackLater = async (em: Em) => {
          for (let tick = 0; tick < ticks; tick++) await Promise.resolve();
          await em.transactional(() => fail());
        };
        const work: Work = async em => {
          await em.insert(Note, { id: 'n', text: '' });
          rollBackLater(em).catch(ignore);
        };

        await world.jobs.submit(plain.create(null, { id: 'job' }));
        await world.drain(world.jobs.handler(plain, job => job.transactional(work)));

        expect([['succeeded', 'n'], ['failed']]).toContainEqual([await world.stateOf('job'), ...(await world.notes())]);
      },
    );

    describe.each(callers)('%s', (_, kind, call) => {
      const cases = Object.entries(protections).filter(([, { appliesTo }]) => appliesTo?.(kind, world.driver!) ?? true);

      test.each(cases)('%s', async (_, { work, expected, inUnit = expected }) => {
        const { error, notes = [], staged, logged = [] } = kind === 'unit' ? inUnit : expected;

        const thrown = await call(world, async em => {
          await em.insert(Note, { id: 'n', text: '' });
          await work(em, world);
        });

        expect([await world.notes(), await world.stateOf('next')]).toEqual([notes, staged]);
        expect({ error: thrown }).toMatchObject({ error });
        expect(world.log.troubles).toEqual(expect.arrayContaining(logged));
      });

      if (world.driver === 'sqlite') {
        test('a flush hook that holds the only connection is logged', async () => {
          jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] });
          await call(world, async em => void onFinalFlush(em, () => jest.advanceTimersByTime(5000))).finally(() =>
            jest.useRealTimers(),
          );

          expect(world.log.troubles).toContain('connection_blocked');
        });

        // The transaction of a test keeps the connection.
        if (kind === 'kit') return;

        test.each(['commit', 'rollback'])('a slow hook after the %s is not logged', async end => {
          const slow = jest.fn(() => jest.advanceTimersByTime(5000));
          jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask', 'performance'] });
          await call(world, async () => {
            afterEnd.push(slow);
            if (end === 'rollback') fail();
          }).finally(() => jest.useRealTimers());

          expect(slow).toHaveBeenCalled();
          expect(world.log.troubles).not.toContain('connection_blocked');
        });
      }
    });
  },
  { subscribers: [subscriber] },
);

function inJob(given: { readonly name: string }, method: keyof typeof methods): typeof callers {
  const definition = given as typeof workflow;
  const drain = async ({ jobs }: StepWorld, work: Work, em?: Em) => {
    const handlers = [jobs.handler(definition, async job => void (await methods[method](job, work)))];
    await (em ? jobs.stage(em, definition.create(null)) : jobs.submit(definition.create(null)));

    return (await testJobs(jobs).drain({ handlers, ...(em && { em }) })).errors[0]?.error;
  };
  const inKit: Caller = (world, work) => world.orm.em.fork().transactional(em => drain(world, work, em));

  return [
    [`${method} (${given.name})`, 'job', drain],
    [`${method} (${given.name}) in a test's transaction`, 'kit', inKit],
  ];
}

function note(em: Em, id: string): void {
  em.create(Note, { id, text: '' });
}

function on(em: Em, subscriber: EventSubscriber): void {
  em.getEventManager().registerSubscriber(subscriber);
}

function onFinalFlush(em: Em, hook: () => void | Promise<void>): void {
  const pending = [hook];
  on(em, { afterFlush: () => pending.pop()?.() });
}

/** Leaves a nested transaction open, and returns the function that rolls it back. */
async function openSavepoint(em: Em): Promise<() => Promise<void>> {
  const fork = em.fork();
  await fork.begin({ ctx: em.getTransactionContext<unknown>() });

  return () => fork.rollback();
}
