import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, defineWorkflow, jobEntities, Jobs, PermanentError, SnoozeError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { closeOrm, dbNameOf, mikroOrmMajor, openOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { aDay, fail, given, hour, ignore } from './flow.ts';
import { forEachStore } from './support.ts';

forEachStore(world => {
  test('a job that a shutdown suspends resumes before the next job of its key', async () => {
    const load = defineWorkflow<null>()({ name: 'load', steps: ['rows'], limit: { concurrency: 1 } });
    const [began, stopping] = [latch(), latch()];
    const ran: string[] = [];
    const handler = world.jobs.handler(load, async job => {
      for (const row of [1, 2]) await job.step(`rows:${row}`, () => (ran.push(job.id), began.open(), stopping.opened));
    });
    await world.jobs.submit(['old', 'new'].map(id => load.create(null, { id })));
    const executor = await world.start([handler]);
    await began.opened;
    world.clock.advance(1000);

    setImmediate(() => stopping.open());
    await executor.stop();
    await world.drain(handler);

    expect(ran).toEqual(['old', 'old', 'new', 'new']);
  });

  describe('when an older job of an ordered key is retried', () => {
    const change = defineWorkflow<null>()({
      name: 'change',
      steps: ['begin'],
      signals: { go: true },
      limit: { ordered: true },
    });

    test.each([
      ['a workflow that waits keeps the key', 'wait', ['B', 'A']],
      ['a workflow in its backoff keeps the key', 'fail', ['B', 'A']],
      ['a job without stored steps gives way', 'snooze', ['A', 'B']],
    ])('%s', async (_, pause, order) => {
      const ended: string[] = [];
      const handler = world.jobs.handler(change, async job => {
        if (job.attempt === 1 && job.id === 'A') throw new PermanentError('broken');
        if (job.attempt === 1 && pause === 'snooze') throw new SnoozeError('1m');
        await job.step('begin', ignore);
        if (job.attempt === 1) await (pause === 'wait' ? job.waitForSignal('go', { timeout: '1m' }) : fail());
        ended.push(job.id);
      });
      await world.jobs.submit(['A', 'B'].map(id => change.create(null, { id })));
      await world.drain(handler);

      await world.jobs.resurrect('A');
      await world.drain(handler);
      await world.start([handler]);
      if (order[0] === 'B') {
        expect(await world.jobs.whyWaiting('A')).toMatchObject({ text: expect.stringMatching(/\bB\b/) });
      }
      await world.stop();
      world.clock.advance(hour);
      await world.drain(handler);

      expect(ended).toEqual(order);
    });
  });

  describe('after a rollback, a workflow waits and is reported if the code does not know', () => {
    const refund = defineJob<object>()({ name: 'refund' });
    const options = {
      name: 'order',
      steps: ['a', 'b'],
      signals: { go: true },
      onFailure: refund,
      maxAttempts: 1,
    } as const;
    const next = defineWorkflow<object>()(options);

    test.each<[string, object, boolean?]>([
      ['its step', { steps: ['a'] }],
      ["its step's kind", {}, true],
      ['its payload', { schema: z.object({ total: z.number() }) }],
      ["its signal's value", { signals: { go: z.string() } }],
    ])('%s', async (_, changed, sleeps = false) => {
      const previous = (
        ('schema' in changed ? defineWorkflow : defineWorkflow()) as unknown as (given: object) => typeof next
      )({
        ...options,
        ...changed,
      });
      const handlerOf = (definition: typeof next) =>
        world.jobs.handler(definition, async job => {
          await (sleeps && definition === previous ? job.sleep('b', 0) : job.step('b', ignore));
          await job.waitForSignal('go', aDay);
        });
      await world.jobs.submit(next.create({}, { id: 'j' }));
      await world.drain(handlerOf(next));
      await world.jobs.signal(next, 'j', 'go', 1);

      await world.start([handlerOf(previous)]);
      expect(await world.settled('j', 2)).toMatchObject({ outcome: 'snoozed' });
      await until(async () =>
        (await world.jobs.admin.executors()).some(({ problems }) => problems?.[0]?.code === 'workflow_unknown'),
      );
      if (!('schema' in changed)) {
        expect((await world.jobs.attempts('j'))[1]!.progressMessage).toContain('Waiting for a release');
      }
      expect(await world.jobs.whyWaiting('j')).toMatchObject({
        reason: 'due_later',
        problem: 'schema' in changed ? 'payload_refused' : 'workflow_unknown',
        text: expect.stringContaining('Deploy a release'),
      });
      await world.stop();
      world.clock.advance(hour);

      expect(
        await world.drain(
          handlerOf(next),
          world.jobs.handler(refund, () => fail()),
        ),
      ).toEqual({ succeeded: 1, failed: 0 });
      expect(world.log.troubles).toEqual(['workflow_unknown']);
    });
  });

  test('a workflow that is known again is explained by its wait', async () => {
    const handler = await given(world, job => job.sleep('nap', '1d'));
    await world.drain(handler);
    await world.jobs.runNow('j');
    await world.drain(world.jobs.handler(defineWorkflow<null>()({ name: 'flow', steps: ['a'] }), ignore));
    world.clock.advance(hour);
    await world.drain(handler);

    expect(await world.jobs.whyWaiting('j')).not.toHaveProperty('problem');
  });

  describe.each(['before', 'during'])('a signal of another version that is sent %s the wait', when => {
    const v1 = defineWorkflow<null>()({ name: 'review', signals: { go: z.boolean() } });
    const v2 = defineWorkflow<null>()({ name: 'review', version: '2', signals: { go: true } });

    const received: unknown[] = [];
    const handlerOf = (definition: typeof v1) =>
      world.jobs.handler(definition, async job => void received.push(await job.waitForSignal('go', aDay)));
    const send = async (value: unknown) => {
      received.length = 0;
      await world.jobs.submit(v1.create(null, { id: 'j' }));
      if (when === 'during') await world.drain(handlerOf(v1));

      expect(await world.jobs.signal(v2, 'j', 'go', value)).toBe('sent');
      await world.drain(handlerOf(v1));
    };

    test('is received if it fits', async () => {
      await send(true);

      expect([received, world.log.troubles]).toEqual([[{ value: true }], []]);
    });

    test("is kept beyond the timeout if it doesn't fit, until a deployed schema accepts it", async () => {
      await send({ by: 'ann' });
      world.clock.advance(25 * hour);
      await world.drain(handlerOf(v1));
      expect(received).toEqual([]);
      expect(world.log.troubles).toContain('workflow_unknown');

      world.clock.advance(hour);
      await world.drain(handlerOf(defineWorkflow<null>()({ name: 'review', signals: { go: true } }) as never));
      expect(received).toEqual([{ value: { by: 'ann' } }]);
    });
  });

  if (world.driver === 'postgresql') {
    test('a suspension rolls back the open transaction of a fork', async () => {
      const handler = await given(world, async job => {
        const fork = job.em.fork();
        await fork.begin();
        await fork.insert(Note, { id: 'n', text: '' });
        await job.sleep('nap', '1h');
      });

      await world.drain(handler);

      expect(world.log.troubles).toEqual(['open_transaction']);
      expect(await world.orm.em.fork().insert(Note, { id: 'n', text: '' })).toBe('n');
    });
  }

  if (world.driver === 'postgresql' && mikroOrmMajor === 7) {
    test('sleeps inside a stream leave the pool its connections', async () => {
      await world.orm.em.fork().insertMany(
        Note,
        Array.from({ length: 12 }, (_, id) => ({ id: `${id}`, text: '' })),
      );
      const handler = await given(world, async job => {
        for await (const { id } of job.em.stream(Note)) await job.sleep(`nap:${id}`, '1m');
      });

      while ((await world.drain(handler)).nextDueAt !== null) world.clock.advance(hour);

      expect(await world.stateOf('j')).toBe('succeeded');
    });

    test("a suspension closes a replica's stream", async () => {
      const dbName = dbNameOf(world.orm);
      const orm = await openOrm('postgresql', jobEntities, { dbName, replicas: [{ dbName }] });
      const replica = orm.em.getConnection('read') as unknown as {
        getNativeClient(): Promise<{ idleCount: number; totalCount: number }>;
        stream(sql: string): AsyncGenerator<{ n: number }>;
      };
      const jobs = new Jobs({ orm, notifications: false });
      const mail = defineWorkflow<null>()({ name: 'mail', steps: ['nap'] });
      let stream: AsyncGenerator<{ n: number }> | undefined;
      const handler = jobs.handler(mail, async job => {
        stream = replica.stream('select 1 as n');
        for await (const { n } of stream) await job.sleep(`nap:${n}`, '1m');
      });
      await jobs.submit(mail.create(null));

      expect(await testJobs(jobs).drain({ handlers: [handler] })).toMatchObject({ snoozed: 1 });

      const { idleCount, totalCount } = await replica.getNativeClient();
      await stream?.return(undefined);
      await closeOrm(orm);
      expect(idleCount).toBe(totalCount);
    });
  }
});
