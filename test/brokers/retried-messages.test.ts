import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { jobEntities, messageBatchHandler } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { Billing, readWith, type Options } from './support/billing.ts';
import { rawServers, type RawServer } from './support/raw-queues.ts';

// These rules depend on neither the broker nor the database.
const broker = rawServers.find(({ title }) => title === 'NATS')!;
let server: RawServer;
let orm: TestOrm;
let billing: Billing;

describeWith(broker.program, broker.find() !== null)('a consumer with its own `read`', () => {
  beforeAll(async () => {
    server = await broker.start(broker.find()!);
    orm = await createOrm('sqlite', jobEntities);
  });
  afterEach(() => billing.stop());
  afterAll(() => Promise.all([dropOrm(orm), server.stop()]));

  test.each([1, 10])("gives a live retry what `read` returns, without its try's changes, at size %d", async size => {
    const seenBefore: number[] = [];
    const seen: number[] = [];
    const bodyOf = (message: unknown) => (message as { body: { amount: number } }).body;
    const unitOfWork: Options['unitOfWork'] = {
      requestContext: ({ message }, next) => (seenBefore.push(bodyOf(message).amount), next()),
    };
    await service({ unitOfWork });
    await billing.send(['a'], 'order:1');
    await billing.send(['b'], 'order:2');
    const handler = messageBatchHandler<TestOrm['em']>({ size, groupBy: () => '' }, async (_, batch) => {
      for (const body of batch.map(bodyOf)) seen.push((body.amount *= 100));
      if (seen.length <= 2) throw new Error('A deadlock');
    });
    await billing.consume(handler, { read: readWith(() => ({ body: { amount: 25 } })) });

    await eventually(() => seen.length === 4);
    expect([seen, new Set(seenBefore)]).toEqual([[2500, 2500, 2500, 2500], new Set([25])]);
  });

  test('gives a live retry the same message if its try has changed nothing, without calling `read` again', async () => {
    const tenant: Record<string, unknown> = Object.assign(Object.create(null), { since: new Date(), plans: [{}] });
    tenant.self = tenant;
    const seen: unknown[] = [];
    let reads = 0;
    await service();
    await billing.send(['a']);
    const failOnce = async (_: unknown, message: unknown) => {
      if (seen.push(message) === 1) throw new Error('A deadlock');
    };
    await billing.consume(failOnce, { read: readWith(() => (reads++, { tenant })) });

    await eventually(() => seen.length === 2);
    expect([seen[1] === seen[0], reads]).toEqual([true, 1]);
  });

  test('gives a live retry the shared objects themselves, and the other values of the first `read`', async () => {
    const shared = { token: 'old' };
    const tenants = ['acme'];
    const seen: Array<{ shared?: object; tenant?: object }> = [];
    await service();
    await billing.send(['a']);
    const refresh = async (_: unknown, message: unknown) => {
      shared.token = 'new';
      if (seen.push(message as object) === 1) throw new Error('Unauthorized');
    };
    await billing.consume(refresh, { read: readWith(() => ({ shared, tenant: { id: tenants.pop() ?? 'default' } })) });

    await eventually(() => seen.length === 2);
    expect([seen[1]!.shared === shared, seen[1]!.tenant]).toEqual([true, { id: 'acme' }]);
  });

  test('handles a message whose getter throws', async () => {
    const read = (delivery: object) =>
      Object.defineProperty(readWith(() => ({}))(delivery), 'body', {
        enumerable: true,
        get: () => JSON.parse(''),
      });
    await service();
    await billing.send(['a']);
    await billing.start(undefined, { read });

    expect(await eventually(() => billing.ids[0])).toBe('a');
  });
});

async function service({ unitOfWork }: Options = {}): Promise<void> {
  billing = await new Billing(server, orm, { unitOfWork: { retry: { base: 10 }, ...unitOfWork } }).declare();
}
