import { expect, jest, test } from '@jest/globals';
import { NEVER } from 'rxjs';
import {
  defineJob,
  PermanentError,
  transactionalBatch,
  type DefinitionOptions,
  type RunningJob,
} from '../../src/index.ts';
import { forEachStore } from './support/each-store.ts';
import { aborted, latch } from './support/latch.ts';

type Options = Omit<DefinitionOptions<'work'>, 'name'>;
type Handler = (job: RunningJob<object, unknown>, stopped: Promise<void>) => Promise<unknown>;

const throws: Handler = ({ signal }) => aborted(signal);
const returns: Handler = ({ signal }) => aborted(signal).catch(() => {});
const observes: Handler = async () => NEVER;
const observesOnce: Handler = job => job.once('k', { ttl: '1d' }, async () => NEVER);
const retried = { state: 'queued', failureReason: 'handler_error', failureCount: 1 };
const requeued = { state: 'queued', failureReason: 'shutdown', failureCount: 0 };
const held = { state: 'interrupted', failureReason: 'shutdown' };

forEachStore(app => {
  test.each<[string, Handler, Options, object]>([
    ['throws is retried', throws, {}, retried],
    ["throws is held with an explicit 'hold'", throws, { onInterrupt: 'hold' }, held],
    ['throws is held without retries', throws, { retry: false }, held],
    ['throws is held in its last attempt', throws, { maxAttempts: 1 }, held],
    ["throws is requeued at once with 'requeue'", throws, { onInterrupt: 'requeue', retry: false }, requeued],
    [
      'throws a PermanentError fails',
      ({ signal }) => aborted(signal).catch(() => Promise.reject(new PermanentError('declined'))),
      {},
      { state: 'failed', failureReason: 'permanent_error' },
    ],
    ['returns is held', returns, {}, held],
    ["returns is requeued with 'requeue'", returns, { onInterrupt: 'requeue' }, requeued],
    ['returns without having read its signal succeeds', (_, stopped) => stopped, {}, { state: 'succeeded' }],
    ['has returned an Observable is held', observes, {}, held],
    ["has returned an Observable is requeued with 'requeue'", observes, { onInterrupt: 'requeue' }, requeued],
    ['returns an Observable only then is held', (_, stopped) => stopped.then(() => NEVER), {}, held],
    ['has an Observable in job.once() is held', observesOnce, {}, held],
    ['catches the abort of that Observable is held', (...args) => observesOnce(...args).catch(() => {}), {}, held],
    [
      'ends with job.transactional() succeeds',
      (job, stopped) => returns(job, stopped).then(() => job.transactional(async () => {})),
      {},
      { state: 'succeeded' },
    ],
  ])('after the abort of a shutdown, a handler that %s', async (_, handler, options, expected) => {
    const work = defineJob<object>()({ name: 'work', ...options } as { name: 'work' });
    const witness = defineJob<object>()({ name: 'witness' });
    const [began, witnessed, stopped] = [latch(), latch(), latch()];
    await app.jobs.submit([work.create({}, { id: 'a' }), witness.create({})]);
    const executor = app.executor([
      app.jobs.handler(work, job => (began.open(), handler(job, stopped.opened) as Promise<void>)),
      app.jobs.handler(witness, ({ signal }) => (witnessed.open(), aborted(signal).finally(() => stopped.open()))),
    ]);
    await executor.start();
    await Promise.all([began.opened, witnessed.opened]);

    await executor.stop();

    expect(await app.jobs.get('a')).toMatchObject(expected);
  });

  test.each<[Options, string]>([
    [{}, 'queued'],
    [{ onInterrupt: 'hold' }, 'interrupted'],
  ])('the jobs of a batch handler with %j are %s after their lease has expired', async (options, state) => {
    const book = defineJob<object>()({ name: 'book', ...options } as { name: 'book' });
    const plain = defineJob<object>()({ name: 'plain' });
    const handlers = [
      app.jobs.handler(plain, () => {}),
      app.jobs.handler(
        book,
        transactionalBatch({}, () => {}),
      ),
    ];
    const { store } = app.jobs;
    const register = jest.spyOn(store, 'register');
    await app.executor(handlers).runUntilIdle();
    const [{ metadata }] = register.mock.calls[0]!;

    await app.jobs.submit([book.create({}, { id: 'book' }), plain.create({}, { id: 'plain' })]);
    await store.register({ id: 'dead', name: 'dead', host: 'h', leaseUntil: app.clock.now() + 1, metadata });
    for (const id of ['book', 'plain']) await store.tryStart({ scope: '', id }, 'dead');
    app.clock.advance(1000);
    await store.recoverLapsed(10);

    expect(await Promise.all([app.jobs.get('book'), app.jobs.get('plain')])).toMatchObject([
      { state },
      { state: 'interrupted' },
    ]);
  });

  test('the job of an abandoned batch handler is requeued', async () => {
    const book = defineJob<object>()({ name: 'book' });
    const [began, gate] = [latch(), latch()];
    await app.jobs.submit(book.create({}, { id: 'a' }));
    const middleware = [() => (began.open(), gate.opened)];
    const executor = app.executor(
      [
        app.jobs.handler(
          book,
          transactionalBatch({}, () => {}),
        ),
      ],
      { abortGrace: 0, middleware } as never,
    );
    await executor.start();
    await began.opened;

    await executor.stop();
    gate.open();

    expect(await app.jobs.get('a')).toMatchObject(requeued);
  });
});

test("a job's own 'hold' is refused if its definition has no `onInterrupt`", () => {
  const create = (options: Options) =>
    defineJob()({ name: 'work', ...options } as { name: 'work' }).create(null, { onInterrupt: 'hold' });

  expect(() => create({})).toThrow('`onInterrupt` must be set on the definition too');
  expect(create({ onInterrupt: 'requeue' })).toMatchObject({ onInterrupt: 'hold' });
});
