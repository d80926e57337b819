import { expect, test } from '@jest/globals';
import { defineJob, type AnyDefinition, type DefinitionOptions } from '../../../src/index.ts';
import { forEachStore } from '../recurring/every-store.ts';

type Key = (payload: { id: number }) => string | null;

const post = (key: Key, more: Partial<DefinitionOptions<'post'>> = {}, ordered = true) =>
  defineJob<{ id: number }>()({ name: 'post', limit: { key, ordered }, ...(more as object) });
const byAccount: Key = ({ id }) => `account:${id}`;
const byTenant: Key = ({ id }) => `acme:account:${id}`;

forEachStore(app => {
  const submit = (definition: AnyDefinition) => app.jobs.submit([1, 1, 2].map(id => definition.create({ id })));

  async function runAll(definition: AnyDefinition): Promise<number> {
    let runs = 0;
    const handler = app.jobs.handler(definition as ReturnType<typeof post>, () => void runs++);
    await app.jobs.executor({ handlers: [handler] }).runUntilIdle();

    return runs;
  }

  test.each([
    ['another key', post(byAccount)],
    ['a null key', post(() => null)],
    ['no limit', defineJob<{ id: number }>()({ name: 'post' })],
  ])('ordered jobs that were stored with %s are logged once, and run', async (_, before) => {
    await submit(before);

    expect(await runAll(post(byTenant))).toBe(3);
    expect(app.log.of('ordered_key_changed')).toMatchObject([{ name: 'post', version: '1' }]);
  });

  test.each([
    ['an unchanged key', post(byAccount), post(byAccount)],
    ['an unchanged null key', post(() => null), post(() => null)],
    ['a changed key without `ordered`', post(byAccount, {}, false), post(byTenant, {}, false)],
    ['a key function that throws in the executor', post(byAccount), post(() => JSON.parse('{'))],
    [
      'a key function that rejects in the executor',
      post(byAccount),
      post((() => Promise.reject(new Error('no'))) as never),
    ],
  ])('jobs with %s run without a warning', async (_, before, after) => {
    await submit(before);

    expect(await runAll(after)).toBe(3);
    expect(app.log.of('ordered_key_changed')).toEqual([]);
  });

  test("a key function can't change the handler's payload", async () => {
    const mutating = post(payload => `account:${payload.id++}`);
    const ids: number[] = [];
    await app.jobs.submit(mutating.create({ id: 1 }));

    await app.jobs
      .executor({ handlers: [app.jobs.handler(mutating, job => void ids.push(job.payload.id))] })
      .runUntilIdle();

    expect(ids).toEqual([1]);
  });

  test.each([
    ['nothing', { rate: { max: 100, per: '1m' } }, 1],
    ['job', { rate: { max: 100, per: '1m' } }, 1],
    ['everything', { rate: { max: 100, per: '1m' } }, 0],
    ['nothing', { concurrency: 1 }, 0],
  ] as const)("keep: '%s' under an operator's %j is logged %d times", async (keep, limits, count) => {
    const definition = post(byAccount, { keep }, false);
    await app.jobs.limits.set('account:1', limits);
    await submit(definition);

    expect(await runAll(definition)).toBe(3);
    expect(app.log.of('keep_overridden')).toHaveLength(count);
  });
});
