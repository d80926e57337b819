import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, defineWorkflow, PermanentError, RetryAfterError } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { aDay, fail, flow, given, hour, ignore, member, tap } from './flow.ts';
import { forEachStore, inMemory } from './support.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

forEachStore(world => {
  describe('`sendSignal()`', () => {
    const review = defineWorkflow<null>()({ name: 'review', signals: { ok: z.boolean() } });
    const drain = () =>
      world.drain(world.jobs.handler(review, async job => `${(await job.waitForSignal('ok:1', aDay))?.value}`));
    const waiting = (id: string) => world.jobs.submit(review.create(null, { id })).then(drain);

    test('validates with a definition, and is audited without the value', async () => {
      await waiting('audited');
      const send = (value: unknown) =>
        world.jobs.sendSignal('audited', 'ok:1', { value, definition: review, actor: 'ops' }).catch(refusedAnswer);

      await expect(send('yes')).rejects.toMatchObject({ option: 'value' });
      expect([await send(true), await send(true), await send(false)]).toEqual(['sent', 'already_sent', 'already_sent']);

      const { entries } = await world.jobs.admin.audit({ targets: ['audited'] });
      expect(entries.map(({ action, actor, details }) => [action, actor, details])).toEqual([
        ['signal', 'ops', { signal: 'ok' }],
      ]);
    });

    test('without a definition refuses another name, and the job discards an invalid value', async () => {
      await waiting('j');

      await expect(world.jobs.sendSignal('j', 'ok')).rejects.toMatchObject({ option: 'name' });
      await world.jobs.sendSignal('j', 'ok:1', { value: 'yes' });
      await drain();
      expect([await world.history('j'), world.log.troubles]).toEqual([['ok:1 open'], ['signal_rejected']]);
      await world.jobs.sendSignal('j', 'ok:1', { value: false });
      await drain();

      expect(await world.jobs.get('j')).toMatchObject({ state: 'succeeded', resultRef: 'false' });
    });

    test('keeps a valid value that arrives while the response to discarding an invalid one is lost', async () => {
      await waiting('j');
      await world.jobs.sendSignal('j', 'ok:1', { value: 'yes' });
      let writes = 0;
      tap(world.steps, 'checkpoint', async write => {
        const answer = await write();
        return ++writes === 1 ? world.jobs.signal(review, 'j', 'ok:1', true).then(() => fail()) : answer;
      });

      await world.start([world.jobs.handler(review, async job => `${(await job.waitForSignal('ok:1', aDay))?.value}`)]);

      await world.settled('j', 2);
      expect(await world.jobs.get('j')).toMatchObject({ state: 'succeeded', resultRef: 'true' });
    });

    test('takes a job off the list of those that wait for a signal', async () => {
      await waiting('waits').then(() => waiting('sent'));
      await world.drain(await given(world, job => job.sleep('nap', '1h')));
      await world.jobs.sendSignal('sent', 'ok:1', { value: true });
      const idsOf = async (waitsForSignal: boolean) =>
        (await world.jobs.admin.list({ waitsForSignal })).jobs.map(({ id }) => id);

      expect([await idsOf(true), await idsOf(false)]).toEqual([['waits'], ['j', 'sent']]);
      expect(await world.jobs.admin.count({ states: ['queued'], waitsForSignal: true })).toMatchObject({ count: 1 });
    });
  });

  test('`cancelWorkflow()` reaches nested batches, also below a finished member, and stops a running one from staging', async () => {
    const [began, cancelled] = [latch(), latch()];
    const handler = await given(world, async job => {
      if (job.id === 'late') await job.step('b', () => (began.open(), cancelled.opened));
      const members =
        job.id === 'j' ? ['waits', 'done', 'late'].map(id => flow.create(null, { id })) : [member.create(1)];
      await job.transactionalStep('a', em => job.stageBatch(em, 'batch', members));
      if (job.id !== 'done') await job.waitForBatch('batch', aDay);
    });
    await world.jobs.submit(member.create(0, { id: 'unrelated' }));
    await world.start([handler]);
    await Promise.all([began.opened, ...['j', 'waits', 'done'].map(id => world.settled(id))]);

    expect(await world.jobs.cancelWorkflow('j')).toEqual({ job: 'cancelled', descendants: 4 });
    cancelled.open();
    await world.settled('late');

    expect((await world.jobs.admin.list({ states: ['queued', 'running'] })).jobs).toMatchObject([{ id: 'unrelated' }]);
    expect(await world.jobs.cancelWorkflow('j')).toEqual({ job: 'cancelled', descendants: 0 });
  });

  test.each([
    ['counts again when an operator retries it', false, [0, 0, 1]],
    ['keeps its counts if a step has followed the wait', true, [0, 0, 0, 0]],
  ])("a batch's failed owner %s", async (_, compensates, expected) => {
    const counts: number[] = [];
    const owner = await given(
      world,
      async job => {
        await job.transactionalStep('a', em => job.stageBatch(em, 'batch', [member.create(1, { id: 'm' })]));
        const { succeeded } = await job.waitForBatch('batch', aDay);
        counts.push(succeeded);
        if (compensates) await job.step('b', ignore);
        if (succeeded === 0) fail();
      },
      { maxAttempts: 2 },
    );
    const drain = () =>
      world
        .drain(
          owner,
          world.jobs.handler(member, job => (job.attempt === 1 ? fail(new PermanentError('down')) : undefined)),
        )
        .then(() => world.clock.advance(hour));

    await drain();
    await world.jobs.resurrect('m');
    await drain();
    await world.jobs.deadLetters.resurrect({}, { limit: 'all' });
    await drain().then(drain);

    expect(counts).toEqual(expected);
  });

  test.each([
    ['a permanent error', new PermanentError('incomplete')],
    ['throttling', new RetryAfterError(1000)],
  ])('an owner that failed by %s waits again for each of its last batches', async (_, error) => {
    const counts: number[][] = [];
    const names = ['batch:1', 'batch:2'] as const;
    const owner = await given(
      world,
      async job => {
        await job.transactionalStep('a', async em => {
          for (const name of names) await job.stageBatch(em, name, [member.create(1)]);
        });
        const succeeded: number[] = [];
        for (const name of names) succeeded.push((await job.waitForBatch(name, aDay)).succeeded);
        counts.push(succeeded);
        if (succeeded.includes(0)) fail(error);
      },
      { maxAttempts: 1 },
    );
    const members = world.jobs.handler(member, job =>
      job.attempt === 1 ? fail(new PermanentError('down')) : undefined,
    );

    await world.drain(owner, members);
    await world.jobs.deadLetters.resurrect({}, { limit: 'all' });
    await world.drain(owner);
    await world.drain(owner, members);

    expect(counts).toEqual([
      [0, 0],
      [1, 1],
    ]);
  });

  test("a key's backlog is counted up to 1,000", async () => {
    const keyed = defineJob<string>()({ name: 'keyed', limit: { key: key => key, concurrency: 1 } });
    await world.jobs.submit(Array.from({ length: 1003 }, (_, index) => keyed.create(index < 2 ? 'few' : 'many')));

    expect(await world.jobs.limits.list({ keys: ['few', 'many', 'none'], backlog: true })).toMatchObject([
      { backlog: { count: 2, isMore: false } },
      { backlog: { count: 1000, isMore: true } },
      { backlog: { count: 0, isMore: false } },
    ]);
  });

  describe('with `dedupe: { key }`', () => {
    const options = { dedupe: { key: 'k' } };

    test('the replacement of a cancelled job waits for it, and runs once', async () => {
      const seen: unknown[] = [];
      await world.jobs.submit(member.create(1, options));

      await world.drain(
        world.jobs.handler(member, async job => {
          seen.push(job.payload);
          if (job.payload > 1) return;
          await world.jobs.cancel(job.id);
          for (const id of ['2', '2', '3']) await world.jobs.submit(member.create(Number(id), { ...options, id }));
          seen.push(await world.stateOf('2'));
        }),
      );

      expect(seen).toEqual([1, 'awaiting', 2]);
    });

    test('further successors are duplicates of the first, so every returned id exists', async () => {
      const ids: string[] = [];
      const create = (payload: number) => member.create(payload, { ...options, id: `${payload}` });
      await world.jobs.submit(create(1));

      await world.drain(
        world.jobs.handler(member, job =>
          job.transactional(async em => {
            if (job.payload > 1) return;
            for (const payloads of [[2, 3], [4]]) {
              ids.push(...(await world.jobs.stage(em, payloads.map(create))).map(({ job }) => job.id));
            }
          }),
        ),
      );

      expect([ids, await world.stateOf('2')]).toEqual([['2', '2', '2'], 'succeeded']);
    });

    test('`job.transactional()` can stage a successor with another payload', async () => {
      await world.jobs.submit(member.create(1, options));
      const chain = world.jobs.handler(member, job =>
        job.transactional(
          async em => void (await world.jobs.stage(em, member.create(Math.min(job.payload + 1, 3), options))),
        ),
      );

      expect(await world.drain(chain)).toEqual({ succeeded: 3, failed: 0 });
    });
  });
});

inMemory(world => {
  test('a step may return the ids that it has staged on top of the limit for a value', async () => {
    const members = [1, 2].map(id => member.create(id));
    const handler = await given(world, job =>
      job.transactionalStep('a', async em => ['x'.repeat(999_990), await job.stageBatch(em, 'batch', members)]),
    );

    expect(await world.drain(handler)).toEqual({ succeeded: 1, failed: 0 });
  });
});
