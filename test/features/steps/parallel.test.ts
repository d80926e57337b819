import { expect, test } from '@jest/globals';
import { PermanentError, StepFailedError } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { aDay, fail, ignore, type Flow } from './flow.ts';
import { once, Saga } from './saga.ts';
import { forEachStore, inMemory } from './support.ts';

const failing = (job: Flow, name: 'a' | 'b') => job.step(name, fail, once);
/** Work outside steps, which outlasts the release of a stored failure. */
const query = () => turns(10);

forEachStore(world => {
  const saga = new Saga(world);

  test('`job.parallel()` returns the values of its branches in their order, also in a replay', async () => {
    const seen: unknown[] = [];
    await saga.run(async job => {
      const values = await job.parallel([
        () => query().then(() => job.step('a', () => job.attempt)),
        () => job.parallel([() => job.transactionalStep('b', async () => 'b'), () => job.parallel([])]),
        () => job.iterate('pages', 0, async (_, page) => (page < 2 ? page + 1 : null)),
        () => null,
      ]);
      seen.push(values satisfies [number, [string, []], number, null]);
      await job.sleep('nap', '1s');
    });

    expect(seen).toEqual([[1, ['b', []], 2, null], seen[0]]);
  });

  test('a compensation follows a slow branch, and every attempt catches the first failure in the array', async () => {
    const [ran, caught]: [string[], string[]] = [[], []];
    await saga.run(async job => {
      const slow = async () => {
        await query();
        await job.step('c:charge', () => ran.push('charge'));
        await failing(job, 'a');
      };
      await job.parallel([slow, () => failing(job, 'b')]).catch(async (error: StepFailedError) => {
        caught.push(error.step);
        await job.step('c:refund', () => ran.push('refund'));
      });
      await job.sleep('nap', '1s');
    });

    expect({ ran, caught }).toEqual({ ran: ['charge', 'refund'], caught: ['a', 'a'] });
  });

  test('a retried job repeats an uncaught failure, but not one for which its branch has compensated', async () => {
    let isBroken = true;
    const ran: string[] = [];
    const work = (name: string) => () => (isBroken ? fail() : ran.push(name));
    const state = await saga.run(job =>
      job.parallel([
        () => job.parallel([() => job.step('a', work('a'), once)]),
        () => job.step('b', work('b'), once).catch(() => job.parallel([() => job.step('c', () => ran.push('undo'))])),
      ]),
    );
    isBroken = false;

    expect([state, await saga.resurrect(), ran]).toEqual(['failed', 'succeeded', ['undo', 'a']]);
  });

  test.each(['stop', 'cancel'])('after a %s, no branch begins a step, and nothing is compensated', async how => {
    const [began, ended] = [latch(), latch()];
    const ran: string[] = [];
    await saga.submit(job => {
      const work = () => (began.open(), ended.opened);
      return job
        .parallel([
          () => job.step('a', work, once).then(() => job.step('b:1', () => ran.push('b'), once)),
          () => ended.opened.then(() => job.step('b:2', () => ran.push('b'), once)),
          () => how === 'cancel' && job.signal.addEventListener('abort', () => ended.open()),
        ])
        .catch(() => job.step('c', () => ran.push('undo')));
    });
    const executor = await world.start([saga.handler]);
    await began.opened;

    if (how === 'cancel') await world.jobs.cancel('j');
    else await Promise.all([executor.stop(), turns(1).then(() => ended.open())]);
    await world.settled('j');

    expect(ran).toEqual([]);
    expect([await saga.finish(), ran]).toEqual(how === 'cancel' ? ['cancelled', []] : ['succeeded', ['b', 'b']]);
  });
});

inMemory(world => {
  const saga = new Saga(world);

  // prettier-ignore
  test.each<[string, (job: Flow) => Promise<unknown>, string, string]>([
      ['no array', job => job.parallel(ignore as never), 'INVALID_OPTION', '`branches`'],
      ['a promise', job => job.parallel([job.step('a', ignore).then(ignore)] as never), 'INVALID_OPTION', '`branches[0]`'],
      ['a hole', job => job.parallel(Object.assign([() => job.step('a', ignore)], { length: 2 })), 'INVALID_OPTION', '`branches[1]`'],
      ['a sleep', job => job.parallel([() => job.sleep('nap', 0)]), 'STEP', 'Await `job.parallel()` first'],
      ['a late wait', job => job.parallel([() => query().then(() => job.waitForSignal('go', aDay))]), 'STEP', 'a branch'],
      ['`job.transactional()`', job => job.parallel([() => job.transactional(async () => {})]), 'STEP', 'a branch'],
      ['an enclosing step', job => job.step('a', () => job.parallel([]), once), 'STEP', 'inside the step "a"'],
      ['no `await`', async job => void job.parallel([() => latch().opened]), 'STEP', 'Await it'],
    ])('`job.parallel()` with %s fails the attempt, even if it is caught', async (_, handle, code, message) => {
      expect([await saga.run(job => handle(job).catch(ignore)), await world.history('j')]).toEqual(['failed', []]);
      expect(saga.errors[0]).toMatchObject({ code, message: expect.stringContaining(message) });
    });

  test('a branch that throws synchronously keeps no other from running', async () => {
    await saga.run(job => job.parallel([fail, () => query().then(() => job.step('a', ignore))]), once);

    expect([saga.errors, await world.history('j')]).toEqual([[new Error('boom')], ['a done']]);
  });

  test.each<[string, (job: Flow) => Promise<unknown>]>([
    ['a final failure', job => failing(job, 'a')],
    ['a translated one', job => job.parallel([() => failing(job, 'a')]).catch(() => fail(new Error('sold out')))],
    ['a `PermanentError`', async () => fail(new PermanentError('sold out'))],
  ])('the error of a query is thrown before %s, so no charge follows its refund', async (_, reserve) => {
    const outage = new Error('connection lost');
    const ran: string[] = [];
    await saga.run(async job => {
      const charge = () => (job.attempt < 3 ? fail(outage) : job.step('b', () => ran.push('charge')));
      await job
        .parallel([() => reserve(job), charge])
        .catch((error: Error) => (error === outage ? fail(error) : job.step('c', () => ran.push('refund'))));
      await job.sleep('nap', '1s');
    });

    expect(ran).toEqual(['charge', 'refund']);
  });

  test('a failure stays final if another branch has caught it and compensated', async () => {
    await saga.run(job => {
      let a: Promise<unknown>;
      return job.parallel([() => (a = failing(job, 'a')), () => a.catch(() => job.step('c', ignore))]);
    });

    expect([saga.errors, await world.history('j')]).toEqual([[expect.any(StepFailedError)], ['a done', 'c done']]);
  });

  test('a timeout fails a job whose branch waits for a failed one', async () => {
    await saga.submit(job => job.parallel([fail, () => latch().opened]), { timeout: 1 });
    await world.start([saga.handler], { abortGrace: 1 });
    await world.settled('j');

    expect(await world.jobs.get('j')).toMatchObject({ failureReason: 'timeout' });
  });

  test('300 branches each fail twice and compensate once', async () => {
    let [runs, undos] = [0, 0];
    const state = await saga.run(async job => {
      const branch = (i: number) =>
        job.step(`a:${i}`, () => (runs++, fail()), { maxAttempts: 2 }).catch(() => job.step(`c:${i}`, () => undos++));
      return (await job.parallel(Array.from({ length: 300 }, (_, i) => () => branch(i)))) satisfies number[];
    });

    expect([state, runs, undos]).toEqual(['succeeded', 600, 300]);
  });
});
