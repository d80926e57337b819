import { expect, test } from '@jest/globals';
import { defineWorkflow, PermanentError, type JobOf } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { until } from '../../support/until.ts';
import { fail, hour, tap } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

const options = { name: 'transfer', steps: ['a', 'b', 'c'], signals: { go: true }, maxAttempts: 2 } as const;
const transfer = defineWorkflow<null>()(options);

type Job = JobOf<typeof transfer, Em>;

const loss = (step: string) => expect.stringContaining(`has lost the checkpoint of the step "${step}"`);
const write = (id: string) => async (em: Em) => void em.create(Note, { id, text: '' });

// These tests undo commits with SQL. The fault matrix promotes a real copy of the server.
forEachDatabase(world => {
  const execute = (sql: string) => world.orm.em.fork().execute(sql);

  async function lose(step: string): Promise<void> {
    await execute(`delete from durable_job_step where name = '${step}'`);
    await execute(`delete from note where id = '${step}'`);
  }

  /** Returns the error and the committed notes after each attempt. */
  async function attemptsOf(handler: (job: Job) => Promise<unknown>) {
    const handlers = [world.jobs.handler(transfer, async job => void (await handler(job)))];
    const attempts: Array<[string | null, string]> = [];
    await world.jobs.submit(transfer.create(null, { id: 'j' }));

    while ((await world.stateOf('j')) === 'queued') {
      await world.jobs.executor({ handlers, lease: false }).runUntilIdle();
      attempts.push([world.eventsOf('attempt_settled').at(-1)!.error, (await world.notes()).join()]);
      world.clock.advance(hour);
    }
    return attempts;
  }

  test.each<[string, string, (job: Job) => unknown]>([
    ['a transactional step', 'a,b', job => job.transactionalStep('b', write('b'), { maxAttempts: 1 })],
    ['a step with changes', 'a,b', job => job.step('b', () => write('b')(job.em), { maxAttempts: 1 })],
    ['a step without changes', 'a', job => job.step('b', () => 1)],
    [
      'the failure of a step that misses its row',
      'a',
      job => job.step('b', async () => void (await job.em.findOneOrFail(Note, 'a')), { maxAttempts: 1 }),
    ],
    ['a page', 'a,b', job => job.iterate('b', 0, write('b'))],
    ['a sleep', 'a', job => job.sleep('b', new Date(0))],
    ['a wait', 'a', job => job.waitForSignal('go', { timeout: new Date(0) })],
    ['job.transactional()', 'a,b', job => job.transactional(write('b'))],
    ['a success', 'a', () => {}],
  ])("%s isn't stored after a lost step, which the retry repeats", async (_, notes, next) => {
    const attempts = await attemptsOf(async job => {
      await job.transactionalStep('a', write('a'));
      if (job.attempt === 1) await lose('a');
      await next(job);
    });

    expect(attempts).toEqual([
      [loss('a'), ''],
      [null, notes],
    ]);
  });

  if (world.driver !== 'sqlite') {
    test.each(['a', 'b'])('of two steps that commit independently, the loss of %s is found', async step => {
      let hasBegun = false;
      const attempts = await attemptsOf(async job => {
        await job.parallel([
          () => job.step('a', () => until(() => hasBegun)),
          () =>
            job.transactionalStep('b', () => ((hasBegun = true), until(() => world.eventsOf('step_done').length > 0))),
        ]);
        if (job.attempt === 1) await lose(step);
        await job.transactionalStep('c', write('c'));
      });

      expect(attempts).toEqual([
        [loss(step), ''],
        [null, 'c'],
      ]);
    });
  }

  test('an iteration goes back to a lost page', async () => {
    const pages: number[] = [];
    const attempts = await attemptsOf(job =>
      job.iterate('a', 1, async (em, page) => {
        if (pages.push(page) === 3) {
          // SQLite has one connection, so there the page's rollback also undoes the loss.
          const from = world.driver === 'sqlite' ? em : world.orm.em.fork();
          await from.execute(`update durable_job_step set total = 1, value = '2'`);
        }
        return page < 3 ? page + 1 : null;
      }),
    );

    expect(attempts).toHaveLength(2);
    expect(pages).toEqual(world.driver === 'sqlite' ? [1, 2, 3, 3] : [1, 2, 3, 2, 3]);
  });

  test("a saga doesn't fail without its lost compensation", async () => {
    const attempts = await attemptsOf(async job => {
      await job.step('a', () => fail(), { maxAttempts: 1 }).catch(() => job.transactionalStep('b', write('b')));
      if (job.attempt === 2) await lose('b');
      throw new PermanentError('refunded');
    });

    expect(attempts.at(-1)).toEqual([expect.stringContaining('refunded'), 'b']);
  });

  test('an outcome whose write has failed is checked again', async () => {
    let tries = 0;
    tap(world.jobs.store, 'settle', settle => (++tries === 1 ? lose('a').then(() => fail()) : settle()));

    expect(await attemptsOf(job => job.transactionalStep('a', write('a')))).toEqual([
      [loss('a'), ''],
      [null, 'a'],
    ]);
  });

  test("steps that are deleted after a success whose response was lost don't count as lost", async () => {
    let tries = 0;
    tap(world.jobs.store, 'settle', async settle => {
      const answers = await settle();
      return ++tries === 1 ? lose('a').then(() => fail()) : answers;
    });

    expect(await attemptsOf(job => job.step('a', () => 1))).toEqual([[null, '']]);
  });

  test('a job in its last attempt is retried although the renewal of its attempts is lost too', async () => {
    const attempts = await attemptsOf(async job => {
      if (job.attempt === 1) fail();
      await job.transactionalStep('a', write('a'));
      if (job.attempt === 2) await lose('a').then(() => execute('update durable_job set attempt_limit = 2'));
    });

    expect(attempts.slice(1)).toEqual([
      [loss('a'), ''],
      [null, 'a'],
    ]);
  });

  if (world.driver === 'postgresql') {
    test("a parallel step that a step's snapshot lacks doesn't count as lost", async () => {
      let hasSnapshot = false;
      const withSnapshot = async (em: Em) => {
        await em.execute('set transaction isolation level repeatable read');
        await em.count(Note);
        hasSnapshot = true;
        await until(() => world.eventsOf('step_done').length > 0);
      };
      const attempts = await attemptsOf(job =>
        job.parallel([
          () => job.transactionalStep('a', withSnapshot),
          () => job.step('b', () => until(() => hasSnapshot)),
        ]),
      );

      expect(attempts).toEqual([[null, '']]);
    });
  }
});
