import { nextRound } from '../../../src/core/internal-api/keys.ts';
import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineWorkflow, InvalidOptionError, PermanentError, type JobOf } from '../../../src/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import { until } from '../../support/until.ts';
import { aDay, fail, hour, ignore } from './flow.ts';
import { forEachDatabase, forEachStore, type Em, type StepWorld } from './support.ts';
import { refusedAnswer } from '../../support/refused-signal.ts';

const options = { name: 'cart', result: true, steps: ['pay'], signals: { item: z.string() } } as const;
const cart = defineWorkflow<null>()({ ...options, repeatedSignals: ['item'] });
const withoutOption = defineWorkflow<null>()(options);
const nextVersion = defineWorkflow<null>()({
  ...options,
  version: '2',
  signals: { item: true },
  repeatedSignals: ['item'],
});

type Cart = JobOf<typeof cart, Em>;

/** Collects values until `end`, with null for each timeout. */
async function collect(job: Cart): Promise<Array<string | null>> {
  for (const items = []; ;) {
    const item = await job.waitForSignal('item', aDay);
    if (item?.value === 'end') return items;
    items.push(item?.value ?? null);
  }
}

const untilIdle = { ...aDay, isLast: true };

/** Collects values until a timeout, and then runs a closing step. */
async function collectUntilIdle(job: Cart, close: () => unknown = ignore): Promise<string[]> {
  const items = [];
  for (let item; (item = await job.waitForSignal('item', untilIdle));) items.push(item.value);
  await job.step('pay', async () => void (await close()));

  return items;
}

/** Leaves the job failed in its closing step, where it would still accept signals. */
const failWhenIdle = (job: Cart) => collectUntilIdle(job, () => fail(new PermanentError('unpaid')));

function callsOf(world: StepWorld) {
  const run = (handler: (job: Cart) => unknown = collect, definition = cart) => {
    return world.drain(world.jobs.handler(definition, handler as never));
  };

  return {
    run,
    submit: () => world.jobs.submit(cart.create(null, { id: 'j' })),
    result: async () => (await world.jobs.get(cart, 'j'))!.result,
    async send(...values: string[]) {
      const answers = [];
      for (const value of values) answers.push(await world.jobs.signal(cart, 'j', 'item', value).catch(refusedAnswer));
      return answers;
    },
    /** As the command line does, without a definition. */
    sendUnchecked: (value: unknown) => world.jobs.sendSignal('j', 'item', { value, ...{ [nextRound]: true } }),
    aDayLater: (...args: Parameters<typeof run>) => (world.clock.advance(24 * hour), run(...args)),
  };
}

forEachStore(world => {
  const { run, submit, result, send, sendUnchecked, aDayLater } = callsOf(world);

  test('each wait takes the next value, whether it was sent early, during the wait or after a timeout', async () => {
    await submit();
    await send('tea', 'tea');
    await run();
    await send('cup');
    await run();
    await aDayLater();
    await send('pot', 'end');
    await run();

    expect(await result()).toEqual(['tea', 'tea', 'cup', null, 'pot']);
    expect((await world.jobs.steps('j')).map(({ name, total }) => [name, total])).toEqual([
      ['item', 1],
      ...[2, 3, 4, 5, 6].map(round => [`item:${round}`, round]),
    ]);
    expect(await send('late')).toEqual(['finished']);
    expect(await world.jobs.signal(cart, 'other', 'item', 'tea').catch(refusedAnswer)).toBe('not_found');
    expect(world.eventsOf('signal_sent')).toHaveLength(5);
    expect(world.log.troubles).toEqual([]);
  });

  test('the store finds the last closed round, however many there are', async () => {
    await submit();
    const found = [];
    for (let round = 1; round <= 18; round++) {
      await send('tea');
      found.push((await world.steps.rounds({ scope: '', id: 'j' }, 'item')).lastClosed);
    }
    await run();

    expect(found).toEqual(Array.from({ length: 18 }, (_, index) => index + 1));
    expect(await world.steps.rounds({ scope: '', id: 'j' }, 'item')).toMatchObject({ lastClosed: 18, version: '1' });
  });

  test('a suffix is refused on both sides, and the error omits it', async () => {
    await submit();
    const { errors } = await run(job => job.waitForSignal('item:secret', aDay));
    const refused = await world.jobs.signal(cart, 'j', 'item:secret', 'tea').catch(error => error);

    for (const error of [errors[0]!.error, refused]) {
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect(error.message).toMatch(/have no suffix, because `repeatedSignals` lists it, got 'item:…'/);
    }
  });

  test('a second wait without the option names the option, and advises no suffix', async () => {
    await submit();
    await send('tea');

    expect((await run(collect, withoutOption)).errors).toMatchObject([
      { error: { code: 'STEP', message: expect.stringMatching(/^[^:]+list it in `repeatedSignals`\.$/) } },
    ]);
  });

  test('a rejected value holds up no later one, and keeps the deadline', async () => {
    await submit();
    await run();
    for (const value of [1, 'tea', 2]) await sendUnchecked(value);
    await run();
    world.clock.advance(12 * hour);
    await sendUnchecked(3);
    await run();
    world.clock.advance(12 * hour);
    await run();
    await send('end');
    await run();

    expect(await result()).toEqual(['tea', null]);
    expect((await world.jobs.steps('j', { payload: true })).map(({ valueText }) => valueText)).toEqual(
      [null, '"tea"', null, null, null, '"end"'], // prettier-ignore
    );
    expect(world.log.troubles).toEqual(['signal_rejected', 'signal_rejected', 'signal_rejected']);
  });

  test('`sendSignal()` sends one exact round, and leaves no gap', async () => {
    const exactly = (name: string) => world.jobs.sendSignal('j', name, { value: name, definition: cart });
    await submit();

    expect([await exactly('item'), await exactly('item'), await exactly('item:2')]).toEqual(
      ['sent', 'already_sent', 'sent'], // prettier-ignore
    );
    for (const name of ['item:1', 'item:4', 'item:x']) await expect(exactly(name)).rejects.toThrow("isn't waiting");
  });

  test('a step that fails after several rounds gets new attempts when the job is retried', async () => {
    let isDown = true;
    const handler = async (job: Cart) => {
      await collect(job);
      await job.step('pay', () => isDown && fail(), { maxAttempts: 1 }).catch(() => fail(new PermanentError('unpaid')));
      return 'paid';
    };
    await submit();
    await send('tea', 'end');
    await run(handler);
    isDown = false;
    await world.jobs.resurrect('j');
    await run(handler);

    expect(await result()).toBe('paid');
  });

  test('`redo` takes a round only with all later ones', async () => {
    await submit();
    await send('tea', 'cup', 'end');
    await run(job => collect(job).then(() => fail(new PermanentError('unpaid'))));

    await expect(world.jobs.resurrect('j', { redo: ['item:2'] })).rejects.toThrow('without the later ones');
    expect(await world.jobs.resurrect('j', { redo: ['item:2', 'item:3'] })).toBe('queued');
    await send('pot', 'end');
    await run();

    expect(await result()).toEqual(['tea', 'pot']);
  });

  describe('`isLast`', () => {
    test.each([0, 1, 2, 4])('refuses senders once the wait after %i values has timed out', async count => {
      const values = Array.from({ length: count }, (_, index) => `item ${index}`);
      const answers: string[] = [];
      const handler = (job: Cart) => collectUntilIdle(job, async () => answers.push(...(await send('late', 'later'))));
      await submit();
      for (const value of values) await run(handler).then(() => send(value));
      await run(handler);
      await aDayLater(handler);

      expect([...answers, ...(await send('latest'))]).toEqual(['timed_out', 'timed_out', 'timed_out']);
      expect(await result()).toEqual(values);
      expect(world.eventsOf('signal_sent')).toHaveLength(count);
      expect(world.log.troubles).toEqual([]);
    });

    test('reads a value that arrives after the deadline, but before the job has resumed', async () => {
      await submit();
      await run(collectUntilIdle);
      world.clock.advance(25 * hour);

      expect(await send('tea', 'cup')).toEqual(['sent', 'sent']);
      await run(collectUntilIdle);
      await aDayLater(collectUntilIdle);
      expect(await result()).toEqual(['tea', 'cup']);
    });

    test('ends the rounds after earlier timeouts without it, and after a rejected value', async () => {
      const handler = (job: Cart) =>
        job.waitForSignal('item', { ...aDay, isLast: false }).then(() => failWhenIdle(job));
      await submit();
      await run(handler);
      await aDayLater(handler);

      expect(await sendUnchecked(1)).toBe('sent');
      await aDayLater(handler);
      expect(await send('late')).toEqual(['timed_out']);
      expect(await world.history('j')).toEqual(['item done', 'item:2 done', 'item:3 done']);
    });

    test('also refuses an operator, and a sender of another version', async () => {
      const exactly = (name: string) =>
        world.jobs.sendSignal('j', name, { value: 'late', definition: cart }).catch(refusedAnswer);
      await submit();
      await send('tea');
      await run(failWhenIdle);
      await aDayLater(failWhenIdle);

      expect(await world.jobs.signal(nextVersion, 'j', 'item', 'late').catch(refusedAnswer)).toBe('timed_out');
      expect([await exactly('item:2'), await world.jobs.sendSignal('j', 'item:2').catch(refusedAnswer)]).toEqual([
        'timed_out',
        'timed_out',
      ]);
      await expect(exactly('item:3')).rejects.toThrow("isn't waiting");
    });

    test('holds through a retry, and ends with a `redo` of its round', async () => {
      await submit();
      await send('tea');
      await run(failWhenIdle);
      await aDayLater(failWhenIdle);
      await world.jobs.resurrect('j');
      await run(failWhenIdle);
      expect(await send('late')).toEqual(['timed_out']);

      await world.jobs.resurrect('j', { redo: ['item:2'] });
      expect(await send('cup')).toEqual(['sent']);
      await run(collectUntilIdle);
      await aDayLater(collectUntilIdle);
      expect(await result()).toEqual(['tea', 'cup']);
    });

    test('makes another wait throw, also in a later attempt whose handler lacks the option', async () => {
      const handler = (job: Cart) => collectUntilIdle(job).then(() => collect(job));
      await submit();
      await send('tea');
      await run(handler);
      const errors = [...(await aDayLater(handler)).errors, ...(await aDayLater(collect)).errors];

      const refusal = { error: { code: 'STEP', step: 'item', message: expect.stringContaining("`redo: ['item:2']`") } };
      expect(errors).toMatchObject([refusal, refusal]);
      expect(await send('late')).toEqual(['timed_out']);
    });

    test("doesn't apply to a wait that had timed out before a deployment added it", async () => {
      await submit();
      await run();
      await aDayLater();
      await send('tea');
      await run(async job => [await job.waitForSignal('item', untilIdle), await job.waitForSignal('item', untilIdle)]);

      expect(await result()).toEqual([null, { value: 'tea' }]);
    });

    test("changes nothing for a signal that isn't repeated", async () => {
      const handler = (job: Cart) => job.waitForSignal('item', untilIdle).then(() => job.waitForSignal('item:b', aDay));
      const sendOnce = (name: 'item' | 'item:b') =>
        world.jobs.signal(withoutOption, 'j', name, 'tea').catch(refusedAnswer);
      await submit();
      await run(handler, withoutOption);
      await aDayLater(handler, withoutOption);

      expect([await sendOnce('item'), await sendOnce('item:b')]).toEqual(['timed_out', 'sent']);
      await run(handler, withoutOption);
      expect(await result()).toEqual({ value: 'tea' });
    });

    test.each<[string, string, (job: Cart) => unknown]>([
      ['without a timeout', 'timeout', job => job.waitForSignal('item', { isLast: true } as never)],
      ['as a string', 'isLast', job => job.waitForSignal('item', { ...aDay, isLast: 'false' as never })],
      ['as null', 'isLast', job => job.waitForSignal('item', { ...aDay, isLast: null as never })],
      ['for a batch', 'isLast', job => job.waitForBatch('pay', untilIdle)],
    ])('is refused %s', async (_, option, handler) => {
      await submit();

      expect((await run(handler)).errors).toMatchObject([{ error: { code: 'INVALID_OPTION', option } }]);
      expect(await world.history('j')).toEqual([]);
    });
  });

  describe('a job that began without the option', () => {
    const numbered = (suffixOf: (round: number) => string) => async (job: Cart) => {
      for (let round = 1; ; round++) await job.waitForSignal(`item${suffixOf(round)}` as 'item', aDay);
    };

    test.each([
      ['waited once', () => '', 0],
      ['numbered its rounds by hand', (round: number) => `:${round}`, 0],
      ['numbered three rounds by hand', (round: number) => `:${round}`, 2],
    ])('continues with it if it %s', async (_, suffixOf, timeouts) => {
      await submit();
      await run(numbered(suffixOf), withoutOption);
      for (let day = 0; day < timeouts; day++) await aDayLater(numbered(suffixOf), withoutOption);
      await send('tea', 'cup', 'end');
      await run();

      expect(await result()).toEqual([...Array(timeouts).fill(null), 'tea', 'cup']);
      expect(world.log.troubles).toEqual([]);
    });

    test.each([
      ['from 0', (round: number) => `:${round - 1}`],
      ['by words', (round: number) => `:day-${round}`],
      ['in two ways', (round: number) => (round === 1 ? '' : `:${round - 1}`)],
    ])('waits for other code if it named its rounds %s', async (_, suffixOf) => {
      await submit();
      await run(numbered(suffixOf), withoutOption);
      await aDayLater(numbered(suffixOf), withoutOption);
      await aDayLater();

      expect(world.log.of('workflow_unknown')).toMatchObject([
        { error: { message: expect.stringContaining("isn't a round of `repeatedSignals`") } },
      ]);
    });

    test('refuses a second value from a newer version, which it would never read', async () => {
      const sendNewer = () => world.jobs.signal(nextVersion, 'j', 'item', 'tea');
      await submit();
      await run(job => job.waitForSignal('item', aDay), withoutOption);

      expect([await sendNewer(), await sendNewer()]).toEqual(['sent', 'already_sent']);
    });
  });

  describe('`signal_unread`', () => {
    test('reports a value that follows the last wait', async () => {
      await submit();
      await send('tea', 'end', 'late');
      await run();

      expect(await result()).toEqual(['tea']);
      expect(world.log.of('signal_unread')).toMatchObject([{ level: 'warn', id: 'j', steps: ['item:3'] }]);
    });

    test.each([
      ['only the handler', 'item:1', withoutOption, 'item'],
      ['only an older sender', 'item', cart, 'item:1'],
    ] as const)('reports a timeout if %s has a suffix', async (_, awaited, definition, sent) => {
      const handler = (job: Cart) => job.waitForSignal(awaited, aDay);
      await submit();
      await run(handler, definition);
      await world.jobs.signal(withoutOption, 'j', sent, 'tea');
      await aDayLater(handler, definition);

      expect(world.log.of('signal_unread')).toMatchObject([{ steps: [sent] }]);
    });

    test('is not logged for both names in turn, or for a single signal that came too late', async () => {
      const handler = async (job: Cart) => [
        await job.waitForSignal('item:a', aDay),
        await job.waitForSignal('item', aDay),
      ];
      await submit();
      await world.jobs.signal(withoutOption, 'j', 'item', 'tea');
      await run(handler, withoutOption);
      for (const name of ['item:a', 'item:b'] as const) await world.jobs.signal(withoutOption, 'j', name, 'cup');
      await run(handler, withoutOption);

      expect(await world.stateOf('j')).toBe('succeeded');
      expect(world.log.troubles).toEqual([]);
    });
  });
});

forEachDatabase(
  world => {
    const { run, submit, result, send, aDayLater } = callsOf(world);
    const rollback = new Error('rolled back');
    const inTransaction = <T>(work: (em: Em) => Promise<T>) => world.orm.em.fork().transactional(work);
    const sendIn = (em: Em, value: string) => world.jobs.in(em).signal(cart, 'j', 'item', value).catch(refusedAnswer);
    const sendInRace = (value: string) => inTransaction(em => sendIn(em, value));

    test('a transaction sends several values, and a rollback leaves no gap', async () => {
      await submit();
      await run();
      await inTransaction(em => sendIn(em, 'lost').then(() => sendIn(em, 'too').then(() => fail(rollback)))).catch(
        String,
      );
      await inTransaction(em => Promise.all(['tea', 'cup', 'end'].map(value => sendIn(em, value))));
      await run();

      expect(await result()).toEqual(['tea', 'cup']);
    });

    test('concurrent senders lose no value and keep their own order, while the job reads', async () => {
      const valuesOf = (sender: string) => Array.from({ length: 10 }, (_, index) => `${sender}${index}`);
      const senders = ['a', 'b', 'c', 'd'];
      await submit();
      await world.start([world.jobs.handler(cart, collect)]);

      await Promise.all(
        senders.map(async sender => {
          for (const value of valuesOf(sender)) {
            if (sender < 'c') await send(value);
            else await sendInRace(value);
          }
        }),
      );
      await send('end');
      await until(async () => (await world.stateOf('j')) === 'succeeded');

      const items = (await result()) as string[];
      expect(senders.map(sender => items.filter(item => item.startsWith(sender)))).toEqual(senders.map(valuesOf));
    });

    test('senders that race a timeout with `isLast` get `sent` for exactly the values that are read', async () => {
      const [timedOut, refused] = [latch(), latch()];
      const sendUntilRefused = async (sender: string) => {
        for (const values: string[] = []; ;) {
          const value = `${sender}${values.length}`;
          const answer = sender === 'a' ? (await send(value))[0] : await sendInRace(value);
          if (answer !== 'sent') return { answer, values };

          values.push(value);
          // The job times out as soon as it has read all values, so the next one races that timeout.
          await until(async () => !(await world.history('j')).some(step => step.endsWith(' sent')));
          // On one connection, senders and the job can take turns without end.
          if (values.length === 10) await timedOut.opened;
        }
      };
      const handler = world.jobs.handler(cart, async job => {
        const items = [(await job.waitForSignal('item', aDay))!.value];
        for (let item; (item = await job.waitForSignal('item', { timeout: 0, isLast: true }));) items.push(item.value);
        timedOut.open();
        // Once the job has succeeded, a sender with an old snapshot may get `finished` instead.
        await refused.opened;
        return items;
      });
      const senders = ['a', 'b', 'c'];
      await submit();
      await world.start([handler]);

      const sent = await Promise.all(senders.map(sendUntilRefused)).finally(() => refused.open());
      await until(async () => (await world.stateOf('j')) === 'succeeded');

      const items = (await result()) as string[];
      expect(sent).toEqual(
        senders.map(sender => ({ answer: 'timed_out', values: items.filter(item => item.startsWith(sender)) })),
      );
    });

    if (world.driver === 'sqlite') return;

    test.each([
      ['commits', ['tea']],
      ['rolls back', []],
    ])('a timeout with `isLast` waits for a sender that %s', async (end, items) => {
      const [sent, released] = [latch(), latch()];
      const handler = async (job: Cart) => {
        const read = [];
        for (let item; (item = await job.waitForSignal('item', { timeout: 0, isLast: true }));) read.push(item.value);
        return read;
      };
      await submit();
      const sender = inTransaction(async em => {
        await sendIn(em, 'tea');
        sent.open();
        await released.opened;
        if (end === 'rolls back') throw rollback;
      }).catch(String);
      await sent.opened;

      const ran = run(handler);
      await untilBlocked(world.orm).finally(() => released.open());
      await Promise.all([sender, ran]);

      expect([await result(), await send('late')]).toEqual([items, ['timed_out']]);
    });

    test.each([0, 3])('a transaction is refused if %i values and `isLast` follow its first read', async count => {
      await submit();
      await run(failWhenIdle);
      const [read, released] = [latch(), latch()];
      const late = inTransaction(async em => {
        await em.execute('select count(*) from durable_job_step');
        read.open();
        await released.opened;
        return sendIn(em, 'late');
      });
      await read.opened;
      await send(...Array(count).fill('tea'));
      await run(failWhenIdle);
      await aDayLater(failWhenIdle);
      released.open();

      expect(await late).toBe('timed_out');
    });

    test.each([
      ['commits', 'early', ['first', 'second']],
      ['commits', 'awaited', ['first', 'second']],
      ['rolls back', 'early', ['second']],
      ['rolls back', 'awaited', ['second']],
    ])('a sender takes the right round after it has waited for one that %s an %s value', async (end, when, items) => {
      const [sent, released] = [latch(), latch()];
      await submit();
      if (when === 'awaited') await run();
      const first = inTransaction(async em => {
        await sendIn(em, 'first');
        sent.open();
        await released.opened;
        if (end === 'rolls back') throw rollback;
      }).catch(String);
      await sent.opened;

      const second = send('second', 'end');
      await untilBlocked(world.orm).finally(() => released.open());
      await Promise.all([first, second]);
      await run();

      expect(await result()).toEqual(items);
    });

    test('a transaction finds the free round although others have sent since its first read', async () => {
      await submit();
      await run();
      const [read, released] = [latch(), latch()];
      const late = inTransaction(async em => {
        await em.execute('select count(*) from durable_job_step');
        read.open();
        await released.opened;
        return sendIn(em, 'end');
      });
      await read.opened;
      await send('tea', 'cup', 'pot');
      await run();
      released.open();

      expect(await late).toBe('sent');
      await run();
      expect(await result()).toEqual(['tea', 'cup', 'pot']);
    });
  },
  { file: true },
);
