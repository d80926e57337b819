import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { settlesWithin } from '../../src/core/loops/waiting.ts';
import { jobEntities, Jobs, PermanentError, SnoozeError } from '../../src/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, openOrm, type TestOrm } from '../support/orm.ts';
import { LoadBalancer } from './support/load-balancer.ts';
import { brokerAt, sourceAt } from './support/topic-clients.ts';
import { topicServers, type TopicServer } from './support/topics.ts';

let server: TopicServer;
let orm: TestOrm;
let jobs: Jobs;
let queues = 0;
let queue: string;
/** The names of the messages whose callbacks have returned. */
let handled: string[];
const cleanups: Array<() => unknown> = [];

for (const broker of topicServers) {
  const canRun = broker.find() !== null && drivers.includes('postgresql');

  describeWith(broker.program, canRun)(`replicas on ${broker.title}`, () => {
    beforeAll(async () => {
      server = await broker.start(broker.find()!);
      orm = await createOrm('postgresql', jobEntities, { pool: { max: 10 } });
    }, 120_000);
    beforeEach(async () => {
      queue = `queue-${++queues}`;
      handled = [];
      jobs = new Jobs({ orm, logger: new Log(), notifications: false });
      await server.bind(queue, `order.${queue}`);
    });
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
    });
    afterAll(async () => {
      await dropOrm(orm);
      await server.stop();
    });

    test.each(['stop', 'close'])('a running callback commits if both end at once, and %s() is first', async first => {
      const own = await openOrm('postgresql', jobEntities, { dbName: dbNameOf(orm) });
      const [running, closing] = [latch(), latch()];
      const ownJobs = new Jobs({ orm: own, logger: new Log(), notifications: false });
      const source = sourceAt(server.url, queue) as never;
      const consumer = await brokerAt(server.url, new Log()).consume(ownJobs, source, async () => {
        running.open();
        await closing.opened;
        // A closing pool gives out no connection.
        await own.em.getConnection().execute('select 1');
      });
      await send(['slow'], null);
      await running.opened;

      const ended = Promise.all(first === 'stop' ? [consumer.stop(), own.close()] : [own.close(), consumer.stop()]);
      await namesIn('processed');
      closing.open();
      await ended;

      expect(await namesIn('processed')).toEqual(['slow']);
    });

    test('one consumer at a time keeps the order of replayed messages behind a failing one, across restarts', async () => {
      const names = ['created', 'paid', 'shipped'];
      const broken = await replica(() => {
        throw new PermanentError('a bad deployment');
      });
      await send(names);
      await eventually(async () => (await namesIn('dead_lettered')).length === 3);
      await broken.stop();
      for (const name of names) await jobs.inbox.replay(idOf(name), queue, { outOfOrder: true });
      await send(names, 'order', 'again');

      for (let restart = 0; restart < 3; restart++) {
        let tries = 0;
        const consumer = await replica(name => {
          if (name === 'created' && ++tries) throw new SnoozeError('10ms');
        });
        await eventually(() => tries > 3);
        await consumer.stop();
      }
      await replica(() => {});

      await eventually(() => handled.length === 3);
      expect(handled).toEqual(names);
    });

    describe('at SIGTERM', () => {
      const names = ['a', 'b', 'c'];

      test.each([
        ['and then exits', [], 143],
        ['in a batch', ['batch'], 143],
        ['before a deferred listener exits', ['defer', 'exit'], 0],
      ])('stopOnSignals() lets the running callbacks commit %s', async (_, modes, code) => {
        const child = await startService(modes);

        expect(await child.kill('SIGTERM')).toEqual({ code, signal: null });
        expect(await namesIn('processed')).toEqual(names);
        expect(logOf(child)).toEqual([]);
      });

      test('the consumer keeps running for a job that waits for a message', async () => {
        const child = await startService(['job']);
        await child.line('job waits');
        child.process.kill('SIGTERM');
        await child.line('signalled');
        await send(['reply'], null);

        expect(await child.exited).toEqual({ code: 143, signal: null });
        expect(await namesIn('processed')).toEqual([...names, 'reply']);
        expect(logOf(child)).toEqual([]);
      });

      test.each([
        ["the application's listener exits at once", 'exit', 0],
        ['they hang for 25 s', 'hang', 143],
      ])('the log names the callbacks that are cut off because %s', async (_, mode, code) => {
        const child = await startService([mode]);

        expect(await child.kill('SIGTERM')).toEqual({ code, signal: null });
        expect(logOf(child)).toEqual([
          { event: 'stop_incomplete', queue, messageIds: expect.arrayContaining(names.map(idOf)) },
        ]);
      });

      async function startService(modes: readonly string[]) {
        await send(names, null);
        const child = spawnNode('test/brokers/programs/stopping-consumer.ts', [
          dbNameOf(orm),
          server.url,
          queue,
          ...modes,
        ]);
        cleanups.push(() => child.kill());
        for (const name of names) await child.line(`running ${idOf(name)}`);

        return child;
      }
    });

    test('a process whose broker is silent exits by itself once its relay and consumer have stopped', async () => {
      const proxy = await LoadBalancer.start([server.url]);
      const url = Object.assign(new URL(server.url), { port: proxy.port }).href;
      const child = spawnNode('test/brokers/programs/relaying-consumer.ts', [dbNameOf(orm), url, queue]);
      cleanups.push(
        () => proxy.stop(),
        () => child.kill(),
      );
      await child.line('running');
      proxy.isSilent = true;

      expect(await settlesWithin(child.kill('SIGTERM'), 30_000)).toBe(true);
      expect(await child.exited).toEqual({ code: 0, signal: null });
      expect(await namesIn('processed')).toEqual(['relayed']);
    });
  });
}

async function replica(before: (name: string) => void) {
  const source = sourceAt(server.url, queue);
  // One `Jobs` would refuse a second handler for the queue.
  const own = { unitOfWork: jobs.unitOfWork };
  const consumer = await brokerAt(server.url, new Log()).consume(own, source as never, async (_, { name }) => {
    before(name);
    handled.push(name);
  });
  cleanups.push(() => consumer.stop());

  return consumer;
}

/** @param copy makes a NATS stream accept the same messages again */
async function send(names: readonly string[], key: string | null = 'order', copy = ''): Promise<void> {
  const sender = brokerAt(server.url);
  const metadata = { destination: `order.${queue}`, key, correlationId: null, traceParent: null, traceState: null };
  const outgoing = names.map(messageOf).map(message => {
    return { ...message, ...metadata, id: message.id + copy, document: JSON.stringify(message) };
  });

  await sender.publish(outgoing, new AbortController().signal).finally(() => sender.close());
}

function messageOf(name: string) {
  return { id: idOf(name), name, version: '1', content: '{}' };
}

function idOf(name: string): string {
  return `${queue}-${name}`;
}

async function namesIn(state: string): Promise<string[]> {
  const sql = 'select name from durable_inbox_message where consumer = ? and state = ? order by name';
  const rows: Array<{ name: string }> = await orm.em.fork().execute(sql, [queue, state]);

  return rows.map(({ name }) => name);
}

function logOf(child: Child): unknown[] {
  return child
    .stdout()
    .split('\n')
    .filter(line => line.startsWith('{'))
    .map(line => JSON.parse(line));
}
