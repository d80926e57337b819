import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { SnoozeError, type Transport } from '../../src/index.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { Log } from '../executor/support/log.ts';
import { World } from '../relay/world.ts';
import { describeWith } from '../support/describe-with.ts';
import { dropOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { NatsServer } from './support/nats-server.ts';

const programs = NatsServer.find();

// A second NATS server takes Kafka's place, because it restarts in a fraction of a second.
describeWith('nats-server', programs !== null)("the manual's transport for two brokers", () => {
  let failing: NatsServer;
  let healthy: NatsServer;
  let world: World;

  beforeEach(async () => {
    [failing, healthy] = [await serverFor('orders'), await serverFor('mails')];
    world = await World.open('sqlite');
  });
  afterEach(async () => {
    await world.stop();
    await Promise.all([dropOrm(world.orm), failing.stop(), healthy.stop()]);
  });

  test.each([
    ['crashes', () => failing.crash(), () => failing.start()],
    ['freezes', async () => failing.freeze(), async () => failing.thaw()],
  ])('keeps one broker working while the other %s, logs that, and loses nothing', async (_, fail, recover) => {
    const logged: string[] = [];
    const code = sampleWith('docs/reference/messaging.md', 'pausedUntil').replace('timeout(5000)', 'timeout(1000)');
    const scope = {
      SnoozeError,
      kafkaBroker: brokerOf(failing),
      natsBroker: brokerOf(healthy),
      console: { error: (text: string) => logged.push(text) },
      Date: { now: () => world.clock.now() / 1000 },
    };
    const transport = await runSample<Transport>(code, scope, 'transport');
    const untilSent = (id: string) => until(async () => (await world.message(id)).state === 'sent');
    const addBoth = (n: number) =>
      world.jobs.unitOfWork.execute(async ({ outbox }) => {
        for (const destination of ['orders', 'mails']) {
          outbox.add({ id: `${destination}-${n}`, name: 'event', version: '1', content: '{}' }, { destination });
        }
      });
    // One counted failure would move a message to review.
    await world.relay({ transport, maxFailures: 1 }).start();

    await fail();
    for (const n of [1, 2]) {
      await addBoth(n);
      await untilSent(`mails-${n}`);
    }

    expect(logged).toEqual(['kafka is unavailable']);
    expect(await world.jobs.outbox.counts()).toMatchObject({ pending: 2, review: 0 });

    await recover();
    world.clock.advance(30_000);
    await Promise.all(['orders-1', 'orders-2'].map(untilSent));

    expect([await countOn(failing), await countOn(healthy)]).toEqual([2, 2]);
  });
});

function brokerOf({ url }: NatsServer) {
  return nats({ connection: { servers: url }, logger: new Log() });
}

async function serverFor(subject: string): Promise<NatsServer> {
  const server = await NatsServer.start(programs!);
  const client = await connect({ servers: server.url });
  await (await jetstreamManager(client)).streams.add({ name: 'events', subjects: [subject] });
  await client.close();

  return server;
}

async function countOn({ url }: NatsServer): Promise<number> {
  const client = await connect({ servers: url });
  const { state } = await (await jetstreamManager(client)).streams.info('events');
  await client.close();

  return state.messages;
}
