import { expect, test } from '@jest/globals';
import { z } from 'zod';
import type { Conversions } from '../../src/core/job/conversions.ts';
import type { AnyDefinition } from '../../src/core/job/definition.ts';
import { publicationOf } from '../../src/core/messages/publication.ts';
import { defineJob, defineMessage, defineWorkflow, PermanentError, type LimitOptions } from '../../src/index.ts';
import { until } from '../support/until.ts';
import { forEachStore } from './recurring/every-store.ts';

const schema = z.object({ orderId: z.string(), currency: z.string() });
const convert = (old: { order: string }) => ({ currency: 'EUR', orderId: old.order });
const order = (orderId: string) => ({ orderId, currency: 'EUR' });

/** One job in three releases: the second has a new version, and the third a new name. */
function releases(options: { limit?: Omit<LimitOptions, 'key'> } = {}) {
  const current = { ...options, schema, name: 'receipt.send' };
  return {
    first: defineJob<{ order: string }>()({ ...options, name: 'mail' }),
    second: defineJob({ ...current, name: 'mail', version: '2', from: { '1': convert } }),
    renamed: defineJob({ ...current, from: { mail: { '1': convert, '2': old => old } } }),
    with: (from?: Conversions<ReturnType<typeof order>>, name = current.name) => defineJob({ ...current, name, from }),
  };
}

const { first, second, renamed } = releases();
const dedupe = { key: 'k' };

test("a renamed subscriber can't be listed beside its former name", () => {
  const subscribers = [second, renamed];
  expect(() => defineMessage({ name: 'order.paid', schema, local: true, subscribers })).toThrow(
    /each job name only once/,
  );
});

forEachStore(app => {
  const run = (definition: AnyDefinition, handle: (job: { payload: Record<string, string> }) => unknown = () => {}) => {
    const handler = app.jobs.handler(definition, job => void handle(job as never));
    return app.jobs.executor({ handlers: [handler] }).runUntilIdle();
  };
  const stateOf = async (id: string) => (await app.jobs.get(id))?.state;
  const refusal = (name: string) => ({ option: 'from', message: expect.stringContaining(`from: { '${name}': {}`) });

  test('a dedupe key holds between the old and the new name, in both directions', async () => {
    const old = await app.jobs.submit(first.create({ order: 'a' }, { dedupe }));
    const duplicate = await app.jobs.submit(renamed.create(order('a'), { dedupe }));
    expect(duplicate).toMatchObject({ created: false, job: { id: old.job.id } });

    await app.jobs.cancel(old.job.id);
    const { job } = await app.jobs.submit(renamed.create(order('a'), { dedupe }));
    expect(await app.jobs.submit(first.create({ order: 'a' }, { dedupe }))).toMatchObject({ job: { id: job.id } });
    expect(await app.jobs.listByKey(renamed, 'k')).toMatchObject([{ id: job.id, dedupe: { name: 'mail' } }]);
    expect(await app.jobs.listByKey(first, 'k')).toMatchObject([{ id: job.id }]);
  });

  test('the survivor of a merge keeps its own name, version and payload', async () => {
    const stored = async () => {
      const found = await app.jobs.listByKey(renamed, 'k');
      const jobs = await Promise.all(found.map(({ id }) => app.jobs.get(id, { payload: true })));
      return jobs.map(job => `${job!.name}@${job!.version} ${job!.payload}`);
    };

    await app.jobs.submit(first.create({ order: 'a' }, { dedupe: { ...dedupe, while: 'waiting' } }));
    await app.jobs.submit(renamed.create(order('b'), { dedupe: { ...dedupe, while: 'waiting' } }));
    expect(await stored()).toEqual(['mail@1 {"order":"a"}']);
    await app.jobs.submit(renamed.create(order('c'), { dedupe: { ...dedupe, replace: true } }));
    expect(await stored()).toEqual(['receipt.send@1 {"orderId":"c","currency":"EUR"}']);
    await app.jobs.submit(first.create({ order: 'd' }, { dedupe: { ...dedupe, replace: true } }));
    expect(await stored()).toEqual(['mail@1 {"order":"d"}']);
  });

  test('a job of the new name waits for the running job of the old name, and starts after it', async () => {
    const mayEnd = Promise.withResolvers<void>();
    await app.jobs.submit(first.create({ order: 'a' }, { id: 'old', dedupe }));
    await app.start(app.jobs.handler(first, () => mayEnd.promise));
    await until(async () => (await stateOf('old')) === 'running');

    const { job } = await app.jobs.submit(renamed.create(order('b'), { dedupe: { ...dedupe, while: 'waiting' } }));
    const reason = await app.jobs.whyWaiting(job.id).finally(mayEnd.resolve);

    expect(reason).toMatchObject({ reason: 'dedupe', holderId: 'old' });
    await until(async () => (await stateOf(job.id)) === 'queued');
  });

  test('a cancelled job of the old name that is still running gets one successor of the new name', async () => {
    const mayEnd = Promise.withResolvers<void>();
    await app.jobs.submit(first.create({ order: 'a' }, { id: 'old', dedupe }));
    await app.start(app.jobs.handler(first, () => mayEnd.promise));
    await until(async () => (await stateOf('old')) === 'running');
    await app.jobs.cancel('old');

    const { job } = await app.jobs.submit(renamed.create(order('b'), { dedupe }));
    const again = await app.jobs.submit(renamed.create(order('c'), { dedupe })).finally(mayEnd.resolve);

    expect(again).toMatchObject({ created: false, job: { id: job.id } });
  });

  test("a retry and a copy of a renamed job respect the old name's dedupe key", async () => {
    await app.jobs.submit(renamed.create(order('a'), { id: 'new', dedupe }));
    await run(renamed, () => {
      throw new PermanentError('declined');
    });
    await app.jobs.submit(first.create({ order: 'a' }, { id: 'old', dedupe }));

    expect(await app.jobs.resurrect('new')).toBe('duplicate');
    expect(await app.jobs.runAgain('new', { force: true })).toMatchObject({ answer: 'key_held' });
  });

  test("the copy of a job that a repair has renamed keeps the old name's dedupe key", async () => {
    await app.jobs.submit(first.create({ order: 'a' }, { id: 'old', dedupe }));
    await app.jobs.repair('old', { repaired: renamed.create(order('b')) });
    await run(renamed);
    await app.jobs.runAgain('old');

    expect(await app.jobs.submit(renamed.create(order('b'), { dedupe }))).toMatchObject({ created: false });
  });

  test('ordered jobs of all versions and names keep their order while an executor knows only one', async () => {
    const { first, second, renamed } = releases({ limit: { ordered: true } });
    const seen: string[] = [];
    await app.jobs.submit([
      first.create({ order: 'a' }),
      renamed.create(order('b')),
      first.create({ order: 'c' }),
      second.create(order('d')),
      renamed.create(order('e')),
    ]);

    await run(first, ({ payload }) => seen.push(payload.order!));
    expect(seen).toEqual(['a']);
    await run(renamed, ({ payload }) => seen.push(payload.orderId!));
    expect(seen).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  test('a rate and a pause of the old name hold for the jobs of both names', async () => {
    const { first, renamed } = releases({ limit: { rate: { max: 2, per: '1h' } } });
    const seen: string[] = [];
    await app.jobs.submit([first.create({ order: 'a' }), first.create({ order: 'b' })]);
    await app.jobs.submit([renamed.create(order('c')), renamed.create(order('d'))]);

    await app.jobs.limits.pause('mail');
    await run(renamed, ({ payload }) => seen.push(payload.orderId!));
    expect(seen).toEqual([]);
    await app.jobs.limits.resume('mail');
    await run(renamed, ({ payload }) => seen.push(payload.orderId!));
    expect(seen).toHaveLength(2);
  });

  test('a job of the old name that is running counts against the concurrency of the new name', async () => {
    const { first, renamed } = releases({ limit: { concurrency: 1 } });
    const mayEnd = Promise.withResolvers<void>();
    await app.jobs.submit([first.create({ order: 'a' }, { id: 'old' }), renamed.create(order('b'), { id: 'new' })]);
    const old = app.jobs.executor({ handlers: [app.jobs.handler(first, () => mayEnd.promise)] }).runUntilIdle();
    await until(async () => (await stateOf('old')) === 'running');

    await run(renamed).finally(mayEnd.resolve);
    await old;

    expect(await stateOf('new')).toBe('queued');
  });

  test('a request that is repeated with a newer version or name matches its stored job', async () => {
    const id = 'request';
    await app.jobs.submit(first.create({ order: 'a' }, { id, queue: 'mails', maxAttempts: 3 }));

    for (const definition of [second, renamed]) {
      const repeated = await app.jobs.submit(definition.create(order('a'), { id }));
      expect(repeated).toMatchObject({ created: false, matched: 'identity', job: { name: 'mail', version: '1' } });
    }
  });

  test('an id conflicts unless a conversion gives the same payload at the same start time', async () => {
    const id = 'request';
    const throwing = releases().with({ mail: { '1': () => schema.parse(null) } });
    await app.jobs.submit(first.create({ order: 'a' }, { id }));
    await app.jobs.submit(second.create(order('a'), { id: 'unconverted' }));

    for (const submission of [
      renamed.create(order('b'), { id }),
      renamed.create(order('a'), { id, notBefore: new Date(0) }),
      throwing.create(order('a'), { id }),
      throwing.create(order('a'), { id: 'unconverted' }),
    ]) {
      await expect(app.jobs.submit(submission)).rejects.toMatchObject({ name: 'JobIdentityConflictError' });
    }
  });

  test('a batch adopts a member that an older release has enqueued under the same id', async () => {
    const owner = defineWorkflow<null>()({ name: 'owner', steps: ['stage', 'mails'] });
    const seen: string[] = [];
    await app.jobs.submit([first.create({ order: 'a' }, { id: 'member' }), owner.create(null, { id: 'owner' })]);

    const handlers = [
      app.jobs.handler(renamed, ({ payload }) => void seen.push(payload.orderId)),
      app.jobs.handler(owner, async job => {
        const members = [renamed.create(order('a'), { id: 'member' })];
        await job.transactionalStep('stage', em => job.stageBatch(em, 'mails', members));
        await job.waitForBatch('mails', { timeout: '1h' });
      }),
    ];
    await app.jobs.executor({ handlers, concurrency: 1 }).runUntilIdle();

    expect(await app.jobs.get('owner')).toMatchObject({ lastError: null, state: 'succeeded' });
    expect(seen).toEqual(['a']);
  });

  const jobsOf = (subscriber: AnyDefinition, payload: object) => {
    const paid = defineMessage<object>()({ name: 'order.paid', local: true, subscribers: [subscriber] });
    return publicationOf(paid.create(payload, { id: 'm1' }), undefined, () => undefined).jobs;
  };

  test('a message that is repeated after a rename gives its subscriber no second job', async () => {
    await app.jobs.submit(jobsOf(first, { order: 'a' }));

    expect(await app.jobs.submit(jobsOf(renamed, order('a')))).toMatchObject([{ created: false }]);
  });

  test('an executor is refused if its `from` would change the default limit key', async () => {
    const release = releases({ limit: { concurrency: 1 } });
    await run(release.first);
    await run(release.renamed);

    await expect(run(release.with())).rejects.toMatchObject(refusal('mail'));
    await expect(run(release.with({ other: {}, mail: {} }))).rejects.toMatchObject(refusal('mail'));
    await expect(run(release.with({ 'receipt.send': {} }, 'third'))).rejects.toMatchObject(refusal('mail'));
    await run(release.with({ mail: {} }));
    await run(release.with({ mail: {}, 'receipt.send': {} }, 'third'));
    await run(release.first);
  });

  test.each([
    ['a dedupe key', () => [renamed.create(order('a'), { dedupe })]],
    ["a subscriber's id", () => jobsOf(renamed, order('a'))],
  ])("the former name can't be removed while a stored job has %s", async (_, submissions) => {
    await app.jobs.submit(submissions());
    await run(renamed);

    await expect(run(releases().with())).rejects.toMatchObject(refusal('mail'));
  });

  test('a former name without keys can be removed, and neither a restart nor a rollback is refused later', async () => {
    const cleaned = releases().with();
    await app.jobs.submit(renamed.create(order('a')));
    await run(renamed);
    await run(cleaned);
    await app.jobs.submit(cleaned.create(order('b'), { dedupe }));

    await run(cleaned);
    await run(renamed);
  });

  test('a former name can be removed when the first limit is added', async () => {
    await run(renamed);

    await run(releases({ limit: { concurrency: 1 } }).with());
  });

  test('an executor refuses other work under a former name, unless the renamed job has keys of its own', async () => {
    const start = (...definitions: AnyDefinition[]) => {
      return app.jobs.executor({ handlers: definitions.map(each => app.jobs.handler(each, () => {})) }).runUntilIdle();
    };
    const other = defineJob({ name: 'mail', version: '3', schema });
    const own = releases().with({ 'receipt.send': {}, mail: { '1': convert } });
    await app.jobs.submit(first.create({ order: 'a' }, { dedupe }));
    await start(first, renamed);

    await expect(start(renamed, other)).rejects.toMatchObject(refusal('receipt.send'));
    await start(own, other);

    await app.jobs.submit(other.create(order('b'), { dedupe }));
    expect(await app.jobs.submit(own.create(order('b'), { dedupe }))).toMatchObject({ created: true });
  });

  test('a `from` that is added after the rename keeps the current keys by listing the current name first', async () => {
    const release = releases({ limit: { concurrency: 1 } });
    await run(release.first);
    await run(release.with());
    await app.jobs.submit(release.first.create({ order: 'a' }, { id: 'stranded' }));

    await expect(run(release.renamed)).rejects.toMatchObject(refusal('receipt.send'));
    await run(release.with({ 'receipt.send': {}, mail: { '1': convert } }));

    expect(await stateOf('stranded')).toBe('succeeded');
  });
});
