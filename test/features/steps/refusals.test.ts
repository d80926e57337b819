import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineWorkflow, SnoozeError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { aDay, errorOf, flow, given, ignore, member, type Flow } from './flow.ts';
import { forEachStore, inMemory } from './support.ts';

type Case = [what: string, handler: (job: Flow) => unknown, code: string, message: string];

const page = async () => null;
const staging = (...given: unknown[]) => {
  return (job: Flow) => job.transactionalStep('a', em => job.stageBatch(em, 'batch', given as never).catch(ignore));
};

// prettier-ignore
const retried: Case[] = [
  ['an unlisted name', job => job.step('x:1' as 'a', ignore), 'STEP', 'Add "x" to the definition\'s `steps`'],
  ["a signal's name for a step", job => job.step('go' as 'a', ignore), 'STEP', "isn't listed"],
  ['a name used twice', job => job.step('a', ignore).then(() => job.step('a', ignore)), 'STEP', 'add a suffix'],
  ['a suffix used twice', job => job.step('a:1', ignore).then(() => job.step('a:1', ignore)), 'STEP', 'with the same suffix'],
  ['a name used twice at once', job => Promise.all([job.step('a', ignore), job.step('a', ignore)]), 'STEP', 'used twice'],
  ['a wait beside a step', job => Promise.all([job.step('a', ignore), job.sleep('nap', '1h')]), 'STEP', 'one after the other'],
  ['a step beside a wait', job => Promise.all([job.sleep('nap', '1h'), job.step('a', ignore)]), 'STEP', 'one after the other'],
  ['a race of waits', job => Promise.race([job.sleep('nap', '1h'), job.waitForSignal('go', aDay)]), 'STEP', 'send one signal'],
  ['a wait in a step', job => job.step('a', () => job.sleep('nap', '1h')), 'STEP', 'inside the step "a"'],
  ['a wait in a page', job => job.iterate('pages', 0, () => job.sleep('nap', '1h').then(page)), 'STEP', 'inside the step "pages"'],
  ['a step in a step', job => job.step('a', () => job.step('b', ignore)), 'STEP', "can't be nested"],
  ['a step in a transactional step', job => job.transactionalStep('a', () => job.transactionalStep('b', page)), 'AMBIENT_TRANSACTION', 'job.transactionalStep()'],
  ['a step in `transactional`', job => job.transactional(() => job.step('a', ignore).catch(ignore)), 'AMBIENT_TRANSACTION', 'job.step()'],
  ['`transactional` in a step', job => job.step('a', () => job.transactional(page)), 'STEP', 'inside the step "a"'],
  ['`transactional` beside a step', job => Promise.all([job.step('a', ignore), job.transactional(page)]), 'STEP', 'Await it first'],
  ['a cursor that does not move', job => job.iterate('pages', { id: 1 }, async () => ({ id: 1 })), 'STEP', 'Return the next cursor'],
  ['members outside a step', job => job.stageBatch(job.em, 'batch', []), 'STEP', '`job.transactionalStep()`'],
  ['members in a plain step', job => job.step('a', () => job.stageBatch(job.em, 'batch', [])), 'STEP', '`job.transactionalStep()`'],
  ['members after their wait', job => job.transactionalStep('c', em => job.stageBatch(em, 'batch', [])).then(() => job.waitForBatch('batch', aDay)).then(() => staging()(job)), 'STEP', 'takes no more members'],
  ['members under the name of a step', job => job.step('batch', ignore).then(() => staging()(job)), 'STEP', 'a new name'],
  ['a member that is not kept', staging(member.create(1, { keep: 'nothing' })), 'INVALID_SUBMISSION', '`keep`'],
  ['a member that may be merged', staging(member.create(1, { dedupe: { key: 'k', while: 'waiting' } })), 'INVALID_SUBMISSION', '`dedupe`'],
  ['a member that is no submission', staging({}), 'INVALID_SUBMISSION', 'create('],
  ['an undeclared signal', job => job.waitForSignal('constructor' as 'go', aDay), 'INVALID_OPTION', '`signals`'],
  ['a signal without a timeout', job => job.waitForSignal('go', undefined as never), 'INVALID_OPTION', '`timeout`'],
  ['a batch without a timeout', job => job.waitForBatch('batch', {} as never), 'INVALID_OPTION', '`timeout`'],
  ['an unknown option of a wait', job => job.waitForSignal('go', { ...aDay, after: 1 } as never), 'INVALID_OPTION', 'after'],
  ['a sleep without a duration', job => job.sleep('nap', 'soon' as never), 'INVALID_OPTION', '`until`'],
  ['a sleep until an invalid Date', job => job.sleep('nap', new Date(NaN)), 'INVALID_OPTION', '`until`'],
  ['a promise in place of a callback', job => job.step('a', page() as never), 'INVALID_OPTION', '`work`'],
];

// prettier-ignore
const invalidValues: Array<[what: string, handler: (job: Flow) => Promise<unknown>, message: string]> = [
  ['a BigInt', job => job.transactionalStep('a', async () => 1n), 'it is a bigint'],
  ['a function', job => job.transactionalStep('a', async () => ignore), 'it is a function'],
  ['over 1,000,000 bytes', job => job.transactionalStep('a', async () => 'x'.repeat(1_000_000)), '1,000,000 bytes'],
  ['a Set in a cursor', job => job.iterate<unknown>('pages', 0, async () => ({ seen: new Set() })), '`seen` is an instance of Set'],
  ['a Date as the first cursor', job => job.iterate('pages', new Date(), page), 'microseconds'],
  ['a Date in a cursor', job => job.iterate<unknown>('pages', 0, async () => ({ at: new Date() })), 'microseconds'],
];

forEachStore(world => {
  test.each(retried)('%s fails the attempt, even if it is caught', async (_, handler, code, message) => {
    const error = await errorOf(world, job => Promise.resolve(handler(job)).catch(ignore));

    expect(error).toMatchObject({ code, message: expect.stringContaining(message) });
    expect(await world.jobs.get('j')).toMatchObject({ state: 'queued', failureReason: 'handler_error' });
    expect(await testJobs(world.jobs).staged(world.orm?.em.fork(), member)).toEqual([]);
  });

  test.each(invalidValues)('%s fails the job, whatever the handler throws instead', async (_, handler, message) => {
    const error = await errorOf(world, job => handler(job).catch(() => Promise.reject(new Error('other'))));

    expect(error).toMatchObject({ code: 'RESULT_INVALID', message: expect.stringContaining(message) });
    expect(await world.jobs.get('j')).toMatchObject({ state: 'failed', failureReason: 'result_invalid' });
    expect(await world.history('j')).toEqual([]);
  });

  test.each([0, 1])('a cursor that returns to page %i fails the job before a page runs twice', async start => {
    const cursors: number[] = [];
    const error = await errorOf(world, job => {
      return job.iterate('pages', 0, async (_, at) => (cursors.push(at) > 20 ? null : at < 2 ? at + 1 : start));
    });

    expect(error).toMatchObject({ code: 'PERMANENT', message: expect.stringContaining('an earlier page') });
    expect([cursors, await world.stateOf('j')]).toEqual([[0, 1, 2], 'failed']);
  });

  test('a name that is stored with another kind makes the job wait', async () => {
    const error = await errorOf(world, async job => {
      await (job.attempt === 1 ? job.step('a', ignore) : job.sleep('a', 0));
      throw new SnoozeError(0);
    });

    expect(error).toBeUndefined();
    expect((await world.jobs.attempts('j')).at(-1)?.progressMessage).toContain('"a" is a step in this job');
  });

  test('a step after `transactional` is refused, and the job has succeeded', async () => {
    let refusal: unknown;
    await errorOf(world, async job => {
      await job.transactional(page);
      refusal = await job.step('a', ignore).catch((error: unknown) => error);
    });

    expect(refusal).toMatchObject({ code: 'ATTEMPT_SETTLED' });
    expect(await world.stateOf('j')).toBe('succeeded');
  });

  test('a member of another scope fails the job permanently', async () => {
    const error = await errorOf(world, staging(member.create(1, { scope: 'other' })));

    expect(error).toMatchObject({ field: 'scope', message: expect.stringContaining('`{ scope: job.scope }`') });
    expect(await world.jobs.get('j')).toMatchObject({ failureReason: 'permanent_error' });
  });

  test('a batch takes 100,000 members', async () => {
    const error = await errorOf(world, async job => {
      if (job.attempt === 1) {
        const [running] = await world.jobs.store.running({ limit: 1 });
        const batch = { name: 'batch', kind: 'batch', state: 'open', value: null, deadline: null } as const;
        await world.steps.checkpoint(running!, { ...batch, total: 99_999, batchId: 'batch 1' });
        throw new SnoozeError(0);
      }
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(1)]));
      await job.transactionalStep('b', em => job.stageBatch(em, 'batch', [member.create(2)]));
    });

    expect(error).toMatchObject({ code: 'PERMANENT', message: expect.stringContaining('100,000 members') });
    expect(await world.jobs.steps('j')).toMatchObject([{ name: 'batch', total: 100_000 }, { name: 'a' }]);
  });

  if (world.driver !== null) {
    // prettier-ignore
    test.each<Case>([
      ['an entity in a value', job => job.transactionalStep('a', async em => [em.create(Note, { id: 'n', text: '' })]), 'RESULT_INVALID', 'ids instead of entities'],
      ['a step in a transaction', job => job.em.transactional(() => job.step('a', ignore)), 'AMBIENT_TRANSACTION', 'job.step()'],
      ['a wait after `begin()`', job => job.em.begin().then(() => job.sleep('nap', '1h')), 'AMBIENT_TRANSACTION', 'job.sleep()'],
      ['`once` in a transactional step', job => job.transactionalStep('a', () => job.once('k', { ttl: 1 }, page)), 'AMBIENT_TRANSACTION', 'job.once()'],
      ['a commit in a step', job => job.transactionalStep('a', em => em.commit()), 'TRANSACTION_CONTROL', 'or a step'],
      ['members in a savepoint', job => job.transactionalStep('a', em => em.transactional(inner => job.stageBatch(inner, 'batch', []))), 'STEP', 'outside nested transactions'],
    ])('%s is refused', async (_, handler, code, message) => {
      expect(await errorOf(world, handler)).toMatchObject({ code, message: expect.stringContaining(message) });
      expect([await world.history('j'), await world.notes()]).toEqual([[], []]);
    });
  }
});

inMemory(world => {
  describe('over all its attempts, a job takes', () => {
    test.each([
      ['1,000 steps', 1000, undefined, '1,000 steps'],
      ['8,000,000 bytes of values', 8, 'x'.repeat(999_998), '8,000,000 bytes'],
    ])('%s', async (_, limit, value, message) => {
      const error = await errorOf(world, async job => {
        if (job.attempt === 2) return job.step('b', () => value);
        for (let i = 0; i < limit; i++) await job.step(`a:${i}`, () => value);
        throw new SnoozeError(0);
      });

      expect(error).toMatchObject({ code: 'PERMANENT', message: expect.stringMatching(`${message}.*follow-up job`) });
      expect(await world.history('j')).toHaveLength(limit);
    });
  });

  test("a stored signal that no longer fits makes the job wait, and one that fits is the schema's output", async () => {
    const read: unknown[] = [];
    const reading = (schema: z.ZodType) => {
      const definition = defineWorkflow<null>()({
        name: 'flow',
        signals: { go: schema },
        retry: { base: 1, jitter: 0 },
      });
      return world.jobs.handler(definition, async job => read.push(await job.waitForSignal('go', aDay)));
    };
    await given(world, ignore);
    await world.jobs.signal(flow, 'j', 'go', '2030-01-01');

    const { errors } = await world.drain(reading(z.number()));
    world.clock.advance(5000);
    await world.drain(reading(z.coerce.date()));

    expect(errors).toEqual([]);
    expect((await world.jobs.attempts('j')).at(-2)?.progressMessage).toContain('The signal "go"');
    expect(read).toEqual([{ value: new Date('2030-01-01') }]);
  });

  test('a step after the end of the attempt is refused', async () => {
    const handled = latch<Flow>();
    await world.drain(await given(world, job => handled.open(job)));
    const job = await handled.opened;

    // No unhandled rejection either.
    void job.step('a', ignore);
    await turns(1);

    await expect(job.step('b', ignore)).rejects.toMatchObject({ code: 'ATTEMPT_SETTLED' });
  });
});
