import { describe, expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import { defineJob, defineWorkflow, type JobOf } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { mikroOrmMajor } from '../../support/orm.ts';
import { fail, hour, ignore } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

const plain = defineJob<null>()({ name: 'pay', maxAttempts: 3 });
const stepped = defineWorkflow<null>()({ name: 'pay.in-step', steps: ['charge'], maxAttempts: 3 });

interface Context {
  readonly em: Em;
  readonly a: Note;
  readonly b: Note;
  /** Calls `job.once()`. */
  readonly once: (work: () => unknown, key?: string) => Promise<unknown>;
}
type Work = (context: Context) => Promise<unknown>;

const append = (note: Note, text = 'paid') => void (note.text += text);
const pay: Work = ({ once, a }) => once(() => append(a));
const later = (work: () => unknown) => new Promise(resolve => setImmediate(() => resolve(work())));

/** Runs `other` in the handler while the callback waits. */
function beside({ once }: Context, other: () => unknown, callback: () => unknown = ignore): Promise<unknown> {
  const [begun, ended] = [latch(), latch()];
  const call = once(async () => (begun.open(), await ended.opened, callback()));

  return Promise.all([
    call,
    Promise.race([begun.opened, call])
      .then(other)
      .then(() => ended.open()),
  ]);
}

const clash: Work = ({ once, em, a }) => once(() => (append(a), em.create(Note, { id: 'taken', text: '' })));

forEachDatabase(world => {
  describe.each(['a handler', 'a step', 'a step with its own attempts', "a test's transaction"])('in %s', place => {
    /** Runs `work` and flushes. The first attempt fails in between, unless `failsOnce` is false. */
    async function run(work: Work, failsOnce = true) {
      const notes = ['a', 'b', 'taken'].map(id => ({ id, text: '' }));
      await world.orm.em.fork().insertMany(Note, notes);
      let calls = 0;

      const handle = async (job: JobOf<typeof plain, Em>) => {
        const [a, b] = await job.em.find(Note, ['a', 'b'], { orderBy: { id: 'asc' } });
        const once: Context['once'] = (callback, key = '') =>
          job.once(job.id + key, { ttl: '30d' }, async () => void (calls++, await callback()));
        await work({ em: job.em, a: a!, b: b!, once });
        if (failsOnce && job.attempt === 1) fail();
        await job.em.flush();
      };
      const options = place.endsWith('attempts') ? { maxAttempts: 3 } : undefined;
      const handlers = [
        world.jobs.handler(plain, handle),
        world.jobs.handler(stepped, job => job.step('charge', () => handle(job as never), options)),
      ];
      const { job } = await world.jobs.submit((place.startsWith('a step') ? stepped : plain).create(null));

      const drain = async (em?: Em) => {
        const kit = testJobs(world.jobs);
        kit.clock.restore();
        await kit.drain({ em, handlers });
        world.clock.advance(hour);
        await kit.drain({ em, handlers });
      };
      const finish = async () => {
        await (place.endsWith('transaction') ? world.orm.em.fork().transactional(drain) : drain());
        const stored = await world.orm.em.fork().find(Note, { id: { $ne: 'taken' } }, { orderBy: { id: 'asc' } });
        const { state, lastError } = (await world.jobs.get(job.id))!;

        return { state, lastError, calls, notes: stored.map(({ id, text }) => `${id}:${text}`).join(' ') };
      };

      return { ...(await finish()), retry: () => world.jobs.resurrect(job.id).then(finish) };
    }

    // prettier-ignore
    test.each<[string, Work, notes: string, calls?: number]>([
      ['a change in the callback', pay, 'a:paid b:'],
      ['a new entity', ({ once, em }) => once(() => em.create(Note, { id: 'c', text: '' })), 'a: b: c:'],
      ['a removal', ({ once, em, b }) => once(() => em.remove(b)), 'a:'],
      ['a change of each call in a loop', ({ once, a }) => once(() => append(a, '1'), '1').then(() => once(() => append(a, '2'))), 'a:12 b:', 2],
      ['a change that the callback flushes', ({ once, em, a }) => once(() => (append(a), em.flush())), 'a:paid b:'],
      ['a change before the call', ({ once, a }) => (append(a), once(ignore)), 'a:paid b:'],
      ['a change in a timer of the callback', ({ once, a }) => once(() => later(() => append(a))), 'a:paid b:'],
      ['a change beside the call', context => beside(context, () => append(context.a)), 'a:paid b:'],
      ['a change in a timer beside the call, in its own context', context => beside(context, () => RequestContext.create(context.em, () => later(() => append(context.a)))), 'a:paid b:'],
      ['a change between two calls', ({ once, a }) => once(ignore, '1').then(() => (append(a), once(ignore))), 'a:paid b:', 2],
      ['a change after each of two concurrent calls', ({ once, a, b }) => Promise.all([a, b].map((note, at) => once(() => turns(at * 200), note.id).then(() => append(note)))), 'a:paid b:paid', 2],
    ])('%s is written once, although the attempt fails', async (_, work, notes, calls = 1) => {
      expect(await run(work)).toMatchObject({ state: 'succeeded', calls, notes });
    });

    // MikroORM 6 has no event for the rollback of a savepoint.
    if (mikroOrmMajor !== 6 || !place.endsWith('transaction')) {
      test('a change whose transaction the callback has caught is not committed', async () => {
        const result = await run(async ({ once, em, a }) => {
          await once(() => em.transactional(async () => (append(a), fail())).catch(ignore));
          em.clear();
        });

        expect(result).toMatchObject({ state: 'succeeded', calls: 1, notes: 'a: b:' });
      });
    }

    test.each<[string, Work]>([
      ['', clash],
      [', even if the handler catches the error', context => clash(context).catch(() => context.em.clear())],
    ])('a change that cannot be committed fails the job, and never repeats the call%s', async (_, work) => {
      const result = await run(work, false);

      expect(result).toMatchObject({ state: 'failed', calls: 1, notes: 'a: b:' });
      expect(result.lastError).toMatch(/entity Note could not be committed/);
      expect(await result.retry()).toMatchObject({ state: 'succeeded', calls: 1 });
    });

    // prettier-ignore
    describe.each<[string, Work, notes: string, calls?: number]>([
      ['an earlier change', context => (append(context.b), pay(context)), 'a:paid b:paid'],
      ['an earlier new entity', context => (context.em.create(Note, { id: 'c', text: '' }), pay(context)), 'a:paid b: c:'],
      ['an earlier removal', context => (context.em.remove(context.b), pay(context)), 'a:paid'],
      ['a concurrent change', context => beside(context, () => append(context.b), () => append(context.a)), 'a:paid b:paid'],
      ['a call that has ended meanwhile', context => beside(context, () => context.once(ignore, 'b').then(() => append(context.b)), () => append(context.a)), 'a:paid b:paid', 2],
      ['a concurrent call', ({ once, a, b }) => Promise.all([a, b].map(note => once(() => turns(200).then(() => append(note)), note.id))), 'a:paid b:paid', 2],
    ])('a change in the callback beside %s', (_, work, notes, calls = 1) => {
      test.each([false, true])('is written once, and so is the other (failure: %s)', async failsOnce => {
        expect(await run(work, failsOnce)).toMatchObject({ state: 'succeeded', notes, calls });
      });
    });

    describe('a change to an entity that other code has changed too', () => {
      const work: Work = context => (append(context.a, context.a.text ? '' : 'un'), pay(context));

      test('is written by the next flush', async () => {
        expect(await run(work, false)).toMatchObject({ state: 'succeeded', notes: 'a:unpaid b:' });
      });

      test('lets a failure after that flush be retried', async () => {
        const result = await run(context => work(context).then(() => context.em.flush()));

        expect(result).toMatchObject({ state: 'succeeded', calls: 1, notes: 'a:unpaid b:' });
      });

      test.each<[string, Work]>([
        ['before a flush', async () => {}],
        ['after a flush that was rolled back', ({ em }) => em.transactional(inner => inner.flush().then(() => fail()))],
      ])('makes a failure %s permanent', async (_, next) => {
        const result = await run(context => work(context).then(() => next(context)));

        expect(result).toMatchObject({ state: 'failed', notes: 'a: b:' });
        expect(result.lastError).toMatch(/had changed an entity Note/);
      });
    });
  });

  test.each([
    ['another entity', 'b', 'beforeUpdate', ['paid', '!']],
    ['the same entity', 'a', 'beforeUpdate', ['paid!', '']],
    ['the same entity', 'a', 'afterTransactionStart', ['paid!', '']],
    ['the same entity', 'a', 'onFlush', ['paid!', '']],
    ['the same entity', 'a', 'beforeFlush', ['paid!', '']],
  ])("a change to %s (%s) in the commit's %s stays pending", async (_, other, event, texts) => {
    const stored = async () => (await world.orm.em.fork().findAll(Note, { orderBy: { id: 'asc' } })).map(n => n.text);
    await world.orm.em.fork().insertMany(
      Note,
      ['a', 'b'].map(id => ({ id, text: '' })),
    );
    const { job } = await world.jobs.submit(plain.create(null));
    let beforeFlush = '';
    const handler = world.jobs.handler(plain, async ({ em, id, once }) => {
      const [a, changing] = [await em.findOneOrFail(Note, 'a'), await em.findOneOrFail(Note, other)];
      const [begun, changed] = [latch(), latch()];
      const pause = () => em.getEventManager().registerSubscriber({ [event]: () => (begun.open(), changed.opened) });
      await Promise.all([
        once(id, { ttl: '1d' }, async () => (append(a), pause())),
        begun.opened.then(() => (append(changing, '!'), changed.open())),
      ]);
      beforeFlush = String(await stored());
      await em.flush();
    });

    await world.drain(handler);

    expect([await world.stateOf(job.id), await stored()]).toEqual(['succeeded', texts]);
    // MikroORM adds what changes during `beforeUpdate` to its statement.
    if (other === 'b' || event !== 'beforeUpdate') expect(beforeFlush).not.toContain('!');
  });

  test('a failure after a step has committed its mixed changes is retried', async () => {
    await world.orm.em.fork().insert(Note, { id: 'a', text: '' });
    const { job } = await world.jobs.submit(stepped.create(null));
    const handler = world.jobs.handler(stepped, async ({ em, id, once, step }) => {
      await step('charge', async () => {
        const note = await em.findOneOrFail(Note, 'a');
        append(note);
        await once(id, { ttl: '1d' }, async () => append(note));
      });
      fail();
    });

    await world.drain(handler);

    expect(await world.stateOf(job.id)).toBe('queued');
  });
});
