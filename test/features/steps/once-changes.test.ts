import { expect, test } from '@jest/globals';
import { defineWorkflow, type JobOf } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { until } from '../../support/until.ts';
import { fail, hour, ignore } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

const payment = defineWorkflow<null>()({ name: 'pay', steps: ['charge'], maxAttempts: 2 });

type Job = JobOf<typeof payment, Em>;
type Work = (job: Job, note: Note) => Promise<unknown>;

const once = (job: Job, work: () => unknown) => job.once(job.id, { ttl: '30d' }, async () => void (await work()));
const pay: Work = (job, note) => once(job, () => (note.text = 'paid'));

forEachDatabase(world => {
  const reports = () => world.log.of('unflushed_work').filter(entry => 'key' in entry);

  /** Runs a step that calls `failFirst` at the end of its first attempt. */
  async function run(work: Work, failFirst: (em: Em) => unknown = () => fail()) {
    await world.orm.em.fork().insertMany(
      Note,
      ['n', 'taken'].map(id => ({ id, text: '' })),
    );
    const {
      job: { id },
    } = await world.jobs.submit(payment.create(null));
    const handler = world.jobs.handler(payment, async job => {
      await job.step('charge', async () => {
        await work(job, await job.em.findOneOrFail(Note, 'n'));
        if (job.attempt === 1) await failFirst(job.em);
      });
    });

    await world.drain(handler);
    world.clock.advance(hour);
    await world.drain(handler);
    const { text } = await world.orm.em.fork().findOneOrFail(Note, 'n');

    return { id, text, state: await world.stateOf(id), levels: reports().map(({ level }) => level) };
  }

  test.each<[string, Work]>([
    ['a change', pay],
    ['a second change', (job, note) => ((note.text = job.attempt === 1 ? 'charging' : ''), pay(job, note))],
    ['a new entity', job => once(job, () => job.em.create(Note, { id: 'new', text: '' }))],
    ['a removal', (job, note) => once(job, () => job.em.remove(note))],
    [
      'a change that was rolled back',
      (job, note) => pay(job, note).then(() => job.em.transactional(em => em.flush().then(() => fail())).catch(ignore)),
    ],
  ])('%s in once() that a failed step loses is logged as an error with the key', async (_, work) => {
    const result = await run(work);

    expect(result).toMatchObject({ state: 'succeeded', text: '', levels: ['warn', 'error'] });
    expect(reports()[1]).toMatchObject({ step: 'charge', key: result.id, entity: 'Note' });
  });

  test.each<[string, string[], Work]>([
    ['follows once()', [], (job, note) => once(job, ignore).then(() => (note.text = 'paid'))],
    ['precedes once()', [], (job, note) => ((note.text = 'paid'), once(job, ignore))],
    ['is flushed in the callback', [], (job, note) => once(job, () => ((note.text = 'paid'), job.em.flush()))],
    ['is flushed after the callback', ['warn'], (job, note) => pay(job, note).then(() => job.em.flush())],
  ])('a change that %s is written, and logs %j', async (_, levels, work) => {
    expect(await run(work)).toMatchObject({ state: 'succeeded', text: 'paid', levels });
  });

  test("a step that doesn't fail gets only the warning", async () => {
    expect(await run(pay, ignore)).toMatchObject({ text: 'paid', levels: ['warn'] });
  });

  test("a failure of the step's commit loses the change too", async () => {
    const result = await run(pay, em => em.create(Note, { id: 'taken', text: '' }));
    expect(result).toMatchObject({ text: '', levels: ['warn', 'error'] });
  });

  test('a callback that outlasts its failed step is reported', async () => {
    let [hasBegun, hasFailed] = [false, false];
    await world.jobs.submit(payment.create(null));
    const handler = world.jobs.handler(payment, async job => {
      let late: Promise<unknown> | undefined;
      const create = () => (
        (hasBegun = true),
        until(() => hasFailed).then(() => job.em.create(Note, { id: 'n', text: '' }))
      );
      await job
        .step('charge', () => ((late = once(job, create)), until(() => hasBegun).then(() => fail())))
        .catch(ignore);
      hasFailed = true;
      await late;
    });

    await world.drain(handler);

    expect(reports()).toMatchObject([{ level: 'error' }]);
  });
});
