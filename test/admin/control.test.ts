import { describe, expect, test } from '@jest/globals';
import { EventStream } from '../../src/core/events/event-stream.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import type { ControlStores, WithStores } from '../../src/admin/with-stores.ts';
import type { QueueStore } from '../../src/core/contracts/queue-store.ts';
import { controlOf } from '../../src/admin/control.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import { consoleLogger } from '../../src/core/basics/logger.ts';

const sendMail = defineJob<{ to: string }>()({ name: 'mail.send' });

const silence = new EventStream(consoleLogger);

/** A store that records its calls. */
function world() {
  const asked: unknown[][] = [];
  const entered: string[] = [];
  const store = new Proxy({} as ControlStores['jobs'], {
    get:
      (_, method) =>
      async (...args: unknown[]) => {
        asked.push([method, ...args]);
        return method === 'returnFamily' ? { answer: 'not_found', children: [] } : null;
      },
  });

  const withStores: WithStores = (operation, work) => {
    entered.push(operation);
    return work({
      jobs: store,
      queues: {} as QueueStore,
      limits: {} as ControlStores['limits'],
      recurring: {} as ControlStores['recurring'],
      events: silence,
      logger: consoleLogger,
    });
  };

  return { asked, entered, control: (scope: string) => controlOf(scope, withStores, systemClock, {} as never) };
}

test('every call addresses a job in its own scope only', async () => {
  const { asked, control } = world();
  const acme = control('acme');

  await acme.get('a');
  await acme.attempts('a');
  await acme.cancel('a', { reason: 'withdrawn' });
  await acme.retry('a', { at: new Date(5) });
  await acme.resurrect('a', { repaired: sendMail.create({ to: 'ada' }), priority: 5, queue: 'slow', actor: 'ann' });
  await acme.markSucceeded('a', { resultRef: 'mail/7' });
  await acme.runNow('a');

  const key = { scope: 'acme', id: 'a' };
  expect(asked).toEqual([
    ['get', key],
    ['attempts', key],
    ['cancel', key, { reason: 'withdrawn' }],
    ['returnFamily', key, { budget: 'rest', at: 5000 }],
    ['get', key],
    [
      'returnFamily',
      key,
      {
        budget: 'fresh',
        repair: { name: 'mail.send', version: '1', payload: '{"to":"ada"}' },
        priority: 5,
        queue: 'slow',
        actor: 'ann',
      },
    ],
    ['markSucceeded', key, { resultRef: 'mail/7' }],
    ['runNow', key, {}],
  ]);
  expect(Object.isFrozen(acme)).toBe(true);
  expect(acme.scope).toBe('acme');
});

test('the actor is passed to the store with every action', async () => {
  const { asked, control } = world();

  await control('').cancel('a', { actor: 'ann' });
  await control('').retry('a', { actor: 'ann' });
  await control('').resurrect('a', { actor: 'ann' });
  await control('').runNow('a', { actor: 'ann' });
  await control('').markSucceeded('a', { actor: 'ann' });

  const told = asked.map(([, , options]) => (options as { actor?: string }).actor);
  expect(told).toEqual(Array.from({ length: 5 }, () => 'ann'));
});

test('without options a cancel has no reason and a retry no time', async () => {
  const { asked, control } = world();

  await control('').cancel('a');
  await control('').cancel('a', { reason: undefined });
  await control('').retry('a');
  await control('').retry('a', { at: undefined });

  expect(asked.map(([, , options]) => options)).toEqual([{}, {}, { budget: 'rest' }, { budget: 'rest' }]);
});

test('every call passes its name to the entry check before it reaches the store', async () => {
  const { entered, control } = world();
  const acme = control('acme');

  await Promise.all([
    acme.get('a'),
    acme.attempts('a'),
    acme.cancel('a'),
    acme.retry('a'),
    acme.resurrect('a'),
    acme.markSucceeded('a'),
    acme.runNow('a'),
  ]);

  expect(entered).toEqual([
    ...['get()', 'attempts()', 'cancel()', 'retry()', 'resurrect()', 'markSucceeded()', 'runNow()'],
  ]);
});

test('a call that is not allowed in this context rejects without calling the store', async () => {
  const { asked } = world();
  const control = controlOf('acme', () => Promise.reject(new Error('not here')), systemClock, {} as never);

  await expect(control.get('a')).rejects.toThrow('not here');
  expect(asked).toEqual([]);
});

describe('rejected before the store is called', () => {
  test.each([null, undefined, 5, '\ud800', 'a\u0000'])('a scope that is %p', scope => {
    expect(() => world().control(scope as string)).toThrow(InvalidOptionError);
    expect(() => world().control(scope as string)).toThrow('`scope` must be a well-formed string without NUL');
  });

  test.each([null, undefined, 5, '', 'a b', 'é', 'x'.repeat(129)])('an id that is %p', async id => {
    const { asked, control } = world();
    const acme = control('acme');

    const { get, attempts, cancel, retry, resurrect, markSucceeded, runNow } = acme;
    for (const call of [get, attempts, cancel, retry, resurrect, markSucceeded, runNow]) {
      await expect(call(id as string)).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'id' });
    }
    expect(asked).toEqual([]);
  });

  test.each([null, 5, '\udfff', 'a\u0000', 'x'.repeat(1025), '租'.repeat(342)])('a reason that is %p', async reason => {
    const { asked, control } = world();

    await expect(control('').cancel('a', { reason: reason as string })).rejects.toMatchObject({ option: 'reason' });
    expect(asked).toEqual([]);
  });

  test.each([5, false, {}, '\ud800', 'a\u0000', 'x'.repeat(2049)])(
    'a result that no handler could return: %p',
    async resultRef => {
      const { asked, control } = world();

      await expect(control('').markSucceeded('a', { resultRef: resultRef as string })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
        option: 'resultRef',
        rule: 'be a well-formed string of at most 2048 characters without NUL',
      });
      expect(asked).toEqual([]);
    },
  );

  test.each([
    ['priority', { priority: 1.5 }],
    ['priority', { priority: 2 ** 31 }],
    ['queue', { queue: '' }],
    ['queue', { queue: 'a\u0000' }],
    ['actor', { actor: '' }],
    ['actor', { actor: 'x'.repeat(256) }],
    ['repaired', { repaired: null }],
    ['repaired', { repaired: { name: 'mail.send', version: '1', payload: '{}' } }],
    ['payload', { payload: {} }],
  ])('a resurrection with an invalid %s: %j', async (option, options) => {
    const { asked, control } = world();

    await expect(control('').resurrect('a', options as never)).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      option,
    });
    expect(asked).toEqual([]);
  });

  test.each([null, 5, '2026-12-01', new Date(NaN), new Date(-1), new Date('2255-01-01T00:00:00.001Z')])(
    'a time that is %p',
    async at => {
      const { asked, control } = world();

      await expect(control('').retry('a', { at: at as Date })).rejects.toMatchObject({ option: 'at' });
      expect(asked).toEqual([]);
    },
  );
});

test.each(['', 'x'.repeat(1024), '租'.repeat(341), '🏭'])('a reason of up to 1 KiB is accepted: %#', async reason => {
  const { asked, control } = world();

  await control('').cancel('a', { reason });

  expect(asked).toEqual([['cancel', { scope: '', id: 'a' }, { reason }]]);
});

test.each([undefined, null, '', 'x'.repeat(2048), '🏭'])(
  'a result that a handler may return is accepted: %#',
  async resultRef => {
    const { asked, control } = world();

    await control('').markSucceeded('a', { resultRef });

    expect(asked).toEqual([['markSucceeded', { scope: '', id: 'a' }, { resultRef: resultRef ?? null }]]);
  },
);

test.each([new Date(0), new Date('2255-01-01T00:00:00Z')])('a time from 1970 to 2255 is accepted: %p', async at => {
  const { asked, control } = world();

  await control('').retry('a', { at });

  expect(asked).toEqual([['returnFamily', { scope: '', id: 'a' }, { budget: 'rest', at: at.getTime() * 1000 }]]);
});
