import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { brokerAt } from './support/topic-clients.ts';
import { topicServers, type TopicServer } from './support/topics.ts';

const nats = topicServers.find(({ title }) => title === 'NATS')!;
let server: TopicServer;
let orm: TestOrm;
let queues = 0;
let queue: string;
const cleanups: Array<() => unknown> = [];

describeWith(nats.program, nats.find() !== null && drivers.includes('postgresql'))('a service at SIGTERM', () => {
  beforeAll(async () => {
    server = await nats.start(nats.find()!);
    orm = await createOrm('postgresql', jobEntities);
  }, 120_000);
  beforeEach(async () => {
    queue = `queue-${++queues}`;
    await server.bind(queue, `order.${queue}`);
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(async () => {
    await dropOrm(orm);
    await server.stop();
  });

  test.each([
    ['if `stopOnSignals()` precedes the starts', ['before'], 143],
    ['if it follows them, and is called twice', ['before', 'after'], 143],
    ["if it is the executor's", ['executor'], 143],
    ['if the consumer belongs to another `Jobs`', ['after', 'two'], 143],
    ['if a job awaits the reply to a message that it publishes after the signal', ['after', 'ask'], 143],
    ['before a deferred listener exits', ['after', 'framework'], 7],
  ])('stores the work of its running handlers %s', async (_, modes, code) => {
    const child = await start(modes, ['job runs', 'message runs']);

    expect(await terminate(child)).toBe(code);
    expect(await jobStates()).toEqual({ work: 'succeeded', 'of-job': 'queued', 'of-message': 'queued' });
    expect(await published()).toEqual(expect.arrayContaining(['of-job', 'of-message']));
    expect(child.stdout()).not.toContain('logged');
  });

  test.each([[['own']], [['own', 'after']]])(
    'still enqueues after its own listener has awaited `jobs.stop()`, and ends by itself (%j)',
    async modes => {
      const child = await start(modes, ['job runs', 'message runs']);

      expect(await terminate(child)).toBe(0);
      expect(await jobStates()).toMatchObject({ work: 'succeeded', 'of-message': 'queued', 'of-request': 'queued' });
      expect(child.stdout()).not.toContain('logged');
    },
  );

  test('lets its message handler commit if it only consumes', async () => {
    const child = await start(['before', 'only consumer'], ['message runs']);

    expect(await terminate(child)).toBe(143);
    expect(await jobStates()).toEqual({ 'of-message': 'queued' });
  });

  test('commits the message whose handler calls `jobs.stop()`', async () => {
    const child = await start(['stop inside', 'only consumer'], ['message runs']);
    child.process.stdin!.write('finish\n');

    expect((await child.exited).code).toBe(0);
    expect(await jobStates()).toEqual({ 'of-message': 'queued' });
    expect(child.stdout()).not.toContain('logged');
  });

  test('ends by itself, without a rejection, while a consumer is connecting to a silent broker', async () => {
    const proxy = await LoadBalancer.start([server.url]);
    cleanups.push(() => proxy.stop());
    proxy.isSilent = true;
    const child = await start(['own', 'connecting', 'only consumer'], [], `nats://127.0.0.1:${proxy.port}`);
    await eventually(() => proxy.accepted > 0);

    expect(await terminate(child)).toBe(0);
    expect(child.stdout()).not.toContain('logged');
  });
});

async function start(modes: readonly string[], lines: readonly string[], url = server.url): Promise<Child> {
  const message = { id: `${queue}-first`, name: 'first', version: '1', content: '{}' };
  const metadata = {
    destination: `order.${queue}`,
    key: null,
    correlationId: null,
    traceParent: null,
    traceState: null,
  };
  const sender = brokerAt(server.url);
  await sender.publish([{ ...message, ...metadata, document: JSON.stringify(message) }], new AbortController().signal);
  await sender.close();

  const child = spawnNode('test/brokers/programs/stopping-service.ts', [dbNameOf(orm), url, queue, ...modes]);
  cleanups.push(() => child.kill());
  for (const line of ['started', ...lines]) await child.line(line);

  return child;
}

/** Lets the handlers continue once the shutdown has begun, and returns the exit code. */
async function terminate(child: Child): Promise<number | null> {
  child.process.kill('SIGTERM');
  await child.line('signalled');
  child.process.stdin!.write('finish\n');

  return (await child.exited).code;
}

async function jobStates(): Promise<Record<string, string>> {
  const jobs = new Jobs({ orm, notifications: false });
  const states: Record<string, string> = {};
  for (const name of ['work', 'of-job', 'of-message', 'of-request']) {
    const job = await jobs.get(`${queue}-${name}`);
    if (job !== null) states[name] = job.state;
  }

  return states;
}

async function published(): Promise<string[]> {
  const jobs = new Jobs({ orm, notifications: false });
  const found = await Promise.all(['of-job', 'of-message'].map(name => jobs.outbox.get(`${queue}-${name}`)));

  return found.flatMap(message => message?.name ?? []);
}
