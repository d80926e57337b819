// Runs the manual's scripts for RabbitMQ's dead letter queue: the setup, the redelivery and the upgrade.
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import * as amqp from 'amqplib';
import { jobEntities, Jobs, PermanentError } from '../../src/index.ts';
import { sectionOf } from '../project/docs/support/procedures.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { Log } from '../executor/support/log.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm } from '../support/orm.ts';
import { withoutReplayNotice } from '../support/replay-notice.ts';
import { until } from '../support/until.ts';
import { bodyOf } from './support/billing.ts';
import { RabbitmqServer } from './support/rabbitmq-server.ts';
import { brokerAt } from './support/topic-clients.ts';

const week = 7 * 86_400_000;
const payments = Array.from({ length: 10 }, (_, index) => `paid-${index}`);
const setUp = sampleWith('docs/brokers.md', 'assertExchange');
/** A broker that was set up with the manual of 1.4.0 has no archive, and its dead letters never expire. */
const releasedSetUp = `
import * as amqp from 'amqplib';

const client = await amqp.connect('amqp://user:password@host');
const channel = await client.createChannel();

await channel.assertExchange('billing.dead', 'fanout');
await channel.assertQueue('billing.dead', {
  arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 1_000_000 },
});
await channel.bindQueue('billing.dead', 'billing.dead', '');

await channel.assertExchange('events', 'topic');
await channel.assertQueue('billing', {
  arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 20, 'x-single-active-consumer': true },
  deadLetterExchange: 'billing.dead',
});
await channel.bindQueue('billing', 'events', 'order.placed');
await client.close();
`;
const programs = RabbitmqServer.find();

describeWith('rabbitmq-server', programs !== null)("the manual's dead letter queue", () => {
  let server: RabbitmqServer;
  let connection: amqp.ChannelModel;
  let count = 0;
  const cleanUps: Array<() => Promise<unknown>> = [];

  beforeAll(async () => {
    server = await RabbitmqServer.start(programs!);
    connection = await amqp.connect(server.url, { noDelay: true });
  });
  afterAll(async () => {
    await Promise.all(cleanUps.map(cleanUp => cleanUp()));
    await connection.close().finally(() => server.stop());
  });

  test.concurrent('copies expire into the archive, so a redelivery after a prune repeats nothing', async () => {
    const billing = await open(setUp.replace('7 * 86_400_000', '200'));
    await billing.settleIncident();
    await billing.deploy({ isBroken: true, keepDeadLetters: false });
    await billing.send('unstored');
    await billing.untilCopies({ dead: 0, archive: 12 });
    await billing.deploy();

    await billing.redeliver();

    expect(await billing.booked()).toEqual(payments);
    expect(await billing.archived()).toEqual([...payments, 'in-error', 'unstored'].map(id => bodyOf(id)).sort());
  });

  test.concurrent('a redelivery archives the copies that are older than a week, and delivers the others', async () => {
    const billing = await open(setUp);
    await billing.settleIncident();
    await billing.untilCopies({ dead: 11, archive: 0 });
    const since = await nextSecond();
    await billing.deploy({ isBroken: true, keepDeadLetters: false });
    await billing.send('unstored');
    await billing.untilCopies({ dead: 12, archive: 0 });
    await billing.deploy();
    await billing.jobs.inbox.replay('unstored', billing.name);

    await billing.redeliver(since + week);

    expect(await billing.booked()).toEqual([...payments, 'unstored']);
    await billing.untilCopies({ dead: 0, archive: 11 });
  });

  test.concurrent('the script takes from the archive the copies since a time, and leaves the older ones', async () => {
    const billing = await open(setUp.replace('7 * 86_400_000', '200'));
    await billing.settleIncident();
    const since = await nextSecond();
    await billing.deploy({ isBroken: true, keepDeadLetters: false });
    await billing.send('unstored');
    await billing.untilCopies({ dead: 0, archive: 12 });
    await billing.deploy();
    await billing.jobs.inbox.replay('unstored', billing.name);

    const script = sampleWith('docs/dead-messages.md', 'x-death').replaceAll('billing.dead', 'billing.archive');
    await billing.run(script, { Date: { now: () => since + week } });

    expect(await billing.booked()).toEqual([...payments, 'unstored']);
    await billing.untilCopies({ dead: 0, archive: 11 });
  });

  test.concurrent('a redelivery ends although its messages are rejected again, and counts from the last rejection', async () => {
    const billing = await open(setUp);
    await billing.deploy({ isBroken: true });
    await billing.send(...payments);
    await billing.untilCopies({ dead: 10, archive: 0 });

    let since = 0;
    for (let round = 0; round < 3; round++) {
      const previous = since;
      since = await nextSecond();
      await billing.redeliver(previous + week);
      await billing.untilCopies({ dead: 10, archive: 0 });
    }
  });

  test.concurrent('a redelivery changes nothing if the archive is missing', async () => {
    const billing = await open(releasedSetUp);
    await billing.deploy({ isBroken: true });
    await billing.send('old');
    await until(async () => (await billing.copiesIn('dead')) === 1);

    await expect(billing.redeliver(Date.now() + 2 * week)).rejects.toThrow('NOT_FOUND');

    expect(await billing.copiesIn('dead')).toBe(1);
  });

  test.concurrent("the upgrade archives an existing queue's old copies, and makes later ones expire", async () => {
    const billing = await open(releasedSetUp);
    await billing.settleIncident();
    await until(async () => (await billing.copiesIn('dead')) === 11);
    const since = await nextSecond();
    await expect(billing.run(setUp)).rejects.toThrow('PRECONDITION_FAILED');
    const section = billing.localized(sectionOf('CHANGELOG.md', "RabbitMQ's dead letter queue"));
    const command = /rabbitmqctl ([^`]+)```/.exec(section)![1]!.replace(String(week), '200');

    await server.control(...command.match(/'[^']*'|\S+/g)!.map(word => word.replaceAll("'", '')));
    await billing.redeliver(since + week);

    expect(await billing.booked()).toEqual(payments);
    await billing.deploy({ isBroken: true });
    await billing.send('later');
    await billing.untilCopies({ dead: 0, archive: 12 });
    await billing.run(releasedSetUp);
  });

  async function open(script: string) {
    const name = `billing-${++count}`;
    const orm = await createOrm(drivers.at(-1)!, jobEntities, { file: true, pool: { min: 0, max: 4 } });
    const logger = new Log();
    const jobs = withoutReplayNotice(new Jobs({ orm, logger, notifications: false }));
    const channel = await connection.createConfirmChannel();
    const handled: string[] = [];
    let running: { stop(): Promise<void> } | undefined;
    cleanUps.push(async () => {
      await running?.stop();
      await dropOrm(orm);
    });

    const billing = {
      name,
      jobs,
      localized: (text: string) => text.replaceAll(/billing|events/g, name),
      run: (code: string, scope = {}) => runSample(billing.localized(code), { amqp: { connect }, ...scope }),

      /** @param now the script's present, in ms */
      redeliver: (now = Date.now()) =>
        billing.run(sampleWith('docs/dead-messages.md', 'x-death'), { Date: { now: () => now } }),

      async deploy({ isBroken = false, keepDeadLetters = true } = {}) {
        await running?.stop();
        const source = { queue: name, keepDeadLetters };
        running = await brokerAt(server.url, logger).consume(jobs, source as never, async (_, { id }) => {
          if (isBroken) throw new PermanentError('a bad deployment');
          handled.push(id);
        });
      },

      async send(...ids: readonly string[]) {
        const options = { persistent: true, headers: { 'ordering-key': 'account' } };
        ids.forEach(id => channel.publish(name, 'order.placed', Buffer.from(bodyOf(id)), options));
        await channel.waitForConfirms();
      },

      /** Ten payments are replayed, another is discarded, and all their receipts are pruned. */
      async settleIncident() {
        await billing.deploy({ isBroken: true });
        await billing.send(...payments, 'in-error');
        await until(async () => (await jobs.inbox.list()).messages.filter(({ stored }) => stored).length === 11);
        await jobs.inbox.discard({ ids: ['in-error'] }, { limit: 'all' });
        await running!.stop();
        await jobs.inbox.replayAll({}, { limit: 'all' });
        await billing.deploy();
        let pruned = 0;
        await until(async () => (pruned += await jobs.unitOfWork.prune({ olderThan: '1ms' })) === 11);
      },

      /** What the handler has booked. All messages share a key, so a last one shows that the others are answered. */
      async booked() {
        await billing.send('last');
        await until(() => handled.includes('last'));
        return handled.filter(id => id !== 'last');
      },

      copiesIn: async (queue: 'dead' | 'archive') => (await channel.checkQueue(`${name}.${queue}`)).messageCount,

      untilCopies: ({ dead, archive }: { dead: number; archive: number }) =>
        until(async () => (await billing.copiesIn('dead')) === dead && (await billing.copiesIn('archive')) === archive),

      async archived() {
        const bodies: string[] = [];
        for (let copy; (copy = await channel.get(`${name}.archive`));) bodies.push(copy.content.toString());
        return bodies.sort();
      },
    };
    await billing.run(script);

    return billing;
  }

  /** A script's call rejects if the server refuses it. The same error is also emitted, which would end the process. */
  async function connect(): Promise<amqp.ChannelModel> {
    return (await amqp.connect(server.url, { noDelay: true })).on('error', () => {});
  }
});

/** Waits for the start of a second, and returns it. RabbitMQ records the time of a rejection in seconds. */
async function nextSecond(): Promise<number> {
  const start = Math.ceil((Date.now() + 1) / 1000) * 1000;
  await until(() => Date.now() > start);

  return start;
}
