import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  PermanentError,
  transactionalBatch,
  type RunningJob,
  type Submission,
} from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { World } from '../../executor/support/world.ts';
import { forEachDriver } from '../../support/orm.ts';

type Job = RunningJob<unknown, undefined>;

const charge = defineJob<unknown>()({ name: 'card.charge' });
const receipt = defineJob<unknown>()({ name: 'receipt.send' });
const paid = defineMessage<unknown>()({ name: 'order.paid', key: null, subscribers: [receipt] });
const unnamed = { code: 'INVALID_SUBMISSION', field: 'scope', message: expect.stringContaining('`scope: job.scope`') };

describe('in memory', () => {
  let jobs: MemoryJobs;
  beforeEach(() => void (jobs = new MemoryJobs({ logger: new Log() })));

  onEveryStore(() => jobs);

  /** Returns what `work` returns in the handler of a job of this scope, or throws its error. */
  async function inHandler<T>(scope: string, work: (job: Job) => T | Promise<T>): Promise<T> {
    let result: Promise<T>;
    await jobs.submit(charge.create({}, { scope }));
    const handler = jobs.handler(charge, job => (result = Promise.try(work, job)).then(() => {}));
    await testJobs(jobs).drain({ handlers: [handler] });

    return result!;
  }

  test.each<[string, () => Submission, string]>([
    ['no options', () => receipt.create({}), 'acme'],
    ['a JSON payload', () => receipt.createFromJson('{}'), 'acme'],
    ['a parent', () => receipt.create({}, { after: [receipt.create({})] }), 'acme'],
    ['an undefined id', () => receipt.create({}, { id: undefined }), 'acme'],
    ['the default scope', () => receipt.create({}, { scope: '', id: 'a' }), ''],
    ['another scope', () => receipt.create({}, { scope: 'bolt', dedupe: { key: 'k' } }), 'bolt'],
  ])("a tenant's handler creates a job with %s", async (_, create, scope) => {
    expect(await inHandler('acme', create)).toMatchObject({ scope });
  });

  test.each([{ id: 'a' }, { dedupe: { key: 'k' } }, { dedupe: { key: 'k', replace: true } }])(
    "only a tenant's handler must name the scope beside %j",
    async options => {
      await expect(inHandler('acme', () => receipt.create({}, options))).rejects.toMatchObject(unnamed);
      expect(await inHandler('', () => receipt.create({}, options))).toMatchObject({ scope: '' });
    },
  );

  test('an undefined scope is refused inside and outside a handler', async () => {
    const create = () => receipt.create({}, { scope: undefined });

    expect(create).toThrow('`scope` must be a well-formed string without NUL, got undefined');
    await expect(inHandler('acme', create)).rejects.toMatchObject({ field: 'scope' });
    expect(() => paid.create({}, { scope: undefined })).toThrow('`scope` must be');
  });

  test('a submission keeps the scope that it was created with, wherever it is enqueued', async () => {
    const outside = receipt.create({});
    const inside = await inHandler('acme', async () => (await jobs.submit(outside), receipt.create({})));

    expect(await jobs.get(outside.id)).not.toBeNull();
    expect(await jobs.submit(inside)).toMatchObject({ job: { scope: 'acme' } });
  });

  test('a listener that outlives a handler keeps its tenant', async () => {
    const ended = latch();
    const [later] = await inHandler('acme', () => [ended.opened.then(() => receipt.create({}))]);
    ended.open();

    expect(await later).toMatchObject({ scope: 'acme' });
  });

  test("a listener of events has no tenant, even if a handler's call emits the event", async () => {
    const scopes: string[] = [];
    await inHandler('acme', async () => {
      const unsubscribe = jobs.events.subscribe(() => void scopes.push(receipt.create({}, { id: 'a' }).scope));
      await jobs.submit(receipt.create({})).finally(unsubscribe);
    });

    expect(scopes).toEqual(['']);
  });

  test('another copy of the package finds the scope under a registered symbol', async () => {
    const shared = Reflect.get(globalThis, Symbol.for('mikro-orm-jobs.handlerScope')) as { get(): string };

    expect(await inHandler('acme', () => shared.get())).toBe('acme');
  });

  test('a message with an id needs a scope only if it has subscribers', async () => {
    const plain = defineMessage<unknown>()({ name: 'order.noted', key: null });

    await expect(inHandler('acme', () => paid.create({}, { id: 'm' }))).rejects.toMatchObject({ field: 'scope' });
    expect(await inHandler('acme', () => plain.create({}, { id: 'm' }))).toMatchObject({ id: 'm' });
  });

  test('`limit.key` gets the scope, also that of a failure job', async () => {
    const limit = { key: (_: unknown, { scope }: { scope: string }) => `${scope}:bank`, concurrency: 1 };
    const onFailure = defineJob<unknown>()({ name: 'refund', limit });
    const limited = defineJob<unknown>()({ name: 'limited', limit, onFailure });

    expect(await inHandler('acme', () => limited.create({}))).toMatchObject({
      limitKey: 'acme:bank',
      failureLimitKey: 'acme:bank',
    });
  });

  test('a call with more than 100,000 jobs is refused', async () => {
    const tooMany = Array<Submission>(100_001).fill(receipt.create({}));

    await expect(jobs.submit(tooMany)).rejects.toMatchObject({ code: 'INVALID_SUBMISSION', field: 'submissions' });
  });
});

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  onEveryStore(() => world.jobs as unknown as MemoryJobs);

  test("a tenant's commit waits for an unawaited cancel of a job that it has staged", async () => {
    const { jobs } = world;
    await jobs.submit(charge.create({}, { scope: 'acme' }));
    const handler = jobs.handler(charge, job =>
      job.transactional(async em => {
        const staged = await jobs.stage(em, receipt.create({}));
        void jobs.in(em).cancel(staged.job.id);
      }),
    );

    await jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect((await jobs.admin.list({ names: [receipt.name] })).jobs).toMatchObject([{ state: 'cancelled' }]);
  });

  test.each(['receipt.send', 'r'.repeat(120)])("a tenant's handler finds its message's subscriber %s", async name => {
    const { jobs } = world;
    const subscribers = [defineJob<unknown>()({ name })];
    const noted = defineMessage<unknown>()({ name: 'order.noted', key: null, subscribers });
    await jobs.submit(charge.create({}, { scope: 'acme' }));
    let found: unknown;
    const handler = jobs.handler(charge, async job => {
      await job.em.transactional(em => jobs.outbox.add(em, noted.create({})));
      found = await jobs.get((await jobs.admin.list({ names: [name] })).jobs[0]!.id);
    });

    await jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect(found).toMatchObject({ scope: 'acme', name });
  });

  test('concurrent units of work each get the scope of the handler that calls them', async () => {
    const { jobs } = world;
    await jobs.submit(['acme', 'bolt', 'cora'].map(scope => charge.create({}, { scope })));
    const handler = jobs.handler(charge, async ({ id, scope }) => {
      await jobs.unitOfWork.consume({ id, name: 'paid', version: '1', content: '{}' }, 'billing', async unit => {
        await unit.stage(receipt.create({}, { metadata: { scope } }));
      });
    });

    await jobs.executor({ handlers: [handler], concurrency: 3 }).runUntilIdle();

    const staged = (await jobs.admin.list({ names: [receipt.name] })).jobs;
    expect(staged.map(({ scope, metadata }) => scope === metadata.scope)).toEqual([true, true, true]);
  });

  test("the subscribers of a handler's message get its scope, unless a copy has changed the id", async () => {
    const { jobs } = world;
    await jobs.submit([charge.create({}, { scope: 'acme' }), charge.create('copy', { scope: 'bolt', id: 'copy' })]);
    const handler = jobs.handler(charge, job =>
      job.transactional(async em => {
        await jobs.outbox.add(em, { ...paid.create({}), ...(job.payload === 'copy' && { id: 'm' }) });
      }),
    );

    await jobs.executor({ handlers: [handler] }).runUntilIdle();

    expect((await jobs.admin.list({ names: [receipt.name] })).jobs).toMatchObject([{ scope: 'acme' }]);
    expect(await jobs.scope('bolt').get('copy')).toMatchObject({ lastError: unnamed.message });
  });
});

function onEveryStore(jobsOf: () => MemoryJobs): void {
  let jobs: MemoryJobs;
  beforeEach(() => void (jobs = jobsOf()));

  type Options = Parameters<MemoryJobs['executor']>[0];
  const run = (handlers: Options['handlers'], middleware?: Options['middleware']) => {
    return jobs.executor({ handlers, middleware }).runUntilIdle();
  };
  const receiptScopes = async () => {
    return (await jobs.admin.list({ names: [receipt.name] })).jobs.map(({ scope }) => scope).sort();
  };

  test('jobs that run together each give their scope to the jobs that they stage', async () => {
    await jobs.submit(['acme', 'bolt', ''].map(scope => charge.create({}, { scope })));

    await run([
      jobs.handler(charge, job => job.transactional(async em => void (await jobs.stage(em, receipt.create({}))))),
    ]);

    expect(await receiptScopes()).toEqual(['', 'acme', 'bolt']);
  });

  test('middleware, steps, branches, `once()` and batches have the scope, also after a suspension', async () => {
    const order = defineWorkflow<unknown>()({ name: 'order', steps: ['a', 'b', 'stage', 'all', 'last'] });
    const scopes = new Set<string>();
    const note = () => void scopes.add(receipt.create({}).scope);
    const handler = jobs.handler(order, async job => {
      await job.parallel([() => job.step('a', note), () => job.step('b', note)]);
      await job.once('k', { ttl: '1h' }, async () => note());
      await job.transactionalStep('stage', em => job.stageBatch(em, 'all', [receipt.create({})]));
      await job.waitForBatch('all', { timeout: '1h' });
      await job.step('last', note);
    });
    const { job } = await jobs.submit(order.create({}, { scope: 'acme' }));

    const handlers = [handler, jobs.handler(receipt, note)];
    await testJobs(jobs).drain({ handlers, middleware: [(_, next) => (note(), next())], throwErrors: true });

    expect([...scopes]).toEqual(['acme']);
    expect(await jobs.scope('acme').get(job.id)).toMatchObject({ state: 'succeeded' });
  });

  test("a tenant's handler finds a generated id in the default scope and in its own, but in no other", async () => {
    const others = [receipt.create({}), receipt.create({}, { scope: 'bolt' })];
    await jobs.submit([charge.create({}, { scope: 'acme', id: 'a' }), ...others]);
    const answers: unknown[] = [];

    await run([
      jobs.handler(charge, async () => {
        const { job } = await jobs.submit(receipt.create({}));
        for (const id of [job.id, ...others.map(each => each.id), 'a']) answers.push(await jobs.cancel(id));
        answers.push(await jobs.wait(job.id, { timeout: '1m' }), ...(await Array.fromAsync(jobs.watch(job.id))));
      }),
    ]);

    const own = { scope: 'acme', state: 'cancelled' };
    expect(answers).toMatchObject(['cancelled', 'cancelled', 'not_found', 'not_found', own, own]);
  });

  test('a handler that must name the scope fails permanently, and enqueues nothing', async () => {
    await jobs.submit(charge.create({}, { scope: 'acme', id: 'a' }));

    await run([jobs.handler(charge, async () => void (await jobs.submit(receipt.create({}, { id: 'r' }))))]);

    expect(await jobs.scope('acme').get('a')).toMatchObject({ failureReason: 'permanent_error' });
    expect(await receiptScopes()).toEqual([]);
  });

  test.each<[string, () => Promise<unknown>]>([
    ['an undefined condition', () => jobs.scope('acme').cancelAll({ names: undefined }, { limit: 'all' })],
    ['a subject without a scope', () => jobs.cancelBySubject('order:1')],
    ['a schedule of another scope', () => jobs.recurring.upsert('r', { every: '1h', job: receipt.create({}) })],
    ['a parent of another scope', () => jobs.submit(receipt.create({}, { after: [{ scope: '', id: 'p' }] }))],
  ])('%s fails a handler permanently', async (_, call) => {
    await jobs.submit(charge.create({}, { scope: 'acme', id: 'a' }));

    await run([jobs.handler(charge, async () => void (await call()))]);

    expect(await jobs.scope('acme').get('a')).toMatchObject({ failureReason: 'permanent_error' });
  });

  test.each([
    ['names it', true],
    ["doesn't name it", false],
  ])("a batch handler that %s enqueues jobs into its members' scope", async (_, isNamed) => {
    const scopes = ['', 'acme', 'acme', 'bolt'];
    await jobs.submit(scopes.map(scope => charge.create({}, { scope })));
    const batch = transactionalBatch({}, async (em: undefined, members: ReadonlyArray<{ scope: string }>) => {
      await jobs.stage(
        em,
        members.map(({ scope }) => receipt.create({}, isNamed ? { scope } : {})),
      );
    });

    await run([jobs.handler(charge, batch)]);

    expect(await receiptScopes()).toEqual(scopes);
  });

  test('each job has its own idempotency key, which its snapshot, batch and failure job report too', async () => {
    const keys = [['acme', '1'], ['', '1'], ['acme', 'eu:7'], ['acme:eu', '7'], ['Zürich', '7'], ['a\nb', '7']] as const; // prettier-ignore
    const failing = defineJob<unknown>()({ name: 'failing', onFailure: receipt });
    const [seen, failed] = [new Set<string>(), new Set<string>()];
    const refuse = transactionalBatch({}, (_: undefined, members: ReadonlyArray<{ idempotencyKey: string }>) => {
      members.forEach(({ idempotencyKey }) => seen.add(idempotencyKey));
      throw new PermanentError('declined');
    });
    const results = await jobs.submit(keys.map(([scope, id]) => failing.create({}, { scope, id })));

    await run([
      jobs.handler(failing, refuse),
      jobs.handler(receipt, job => void failed.add(job.failure!.idempotencyKey)),
    ]);

    const hash = expect.stringMatching(/^[\da-f]{64}$/);
    const stored = results.map(({ job }) => job.idempotencyKey);
    expect(stored).toEqual([
      'acme:1',
      ':1',
      'acme:eu:7',
      '2c451da491e5f930dfba2c7bbc50d4eaf8877eb7763f3476a5d1d54fd2b8984b',
      hash,
      hash,
    ]);
    expect([seen, failed]).toEqual([new Set(stored), new Set(stored)]);
    expect(seen.size).toBe(keys.length);
  });
}
