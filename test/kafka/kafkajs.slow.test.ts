import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import kafkajs, { type KafkaConfig } from 'kafkajs';
import { defineMessage, InvalidMessageError, Jobs, MessageContractError, messageHandler } from '../../src/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { Log } from '../executor/support/log.ts';
import { receipt } from '../nestjs/shop.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { openShopWithKafka } from './support/shop-with-kafka.ts';

const topic = 'order.paid';

describeWithKafka('the recipe of docs/kafkajs.md', () => {
  const setting = openShopWithKafka();
  const { shop } = setting;
  const failing = new Set<string>();
  let jobs: Jobs;
  let stop: () => Promise<void>;
  let kafkaJsErrors: string[];

  beforeAll(() => setting.peer.createTopic(topic));
  beforeEach(async () => {
    jobs = new Jobs({ orm: shop.orm, logger: new Log() });
    kafkaJsErrors = [];
    const logCreator: KafkaConfig['logCreator'] = () => entry => void kafkaJsErrors.push(JSON.stringify(entry.log));
    const scope = {
      Kafka: kafkajs.Kafka.bind(null, {
        brokers: setting.cluster.brokers,
        logLevel: kafkajs.logLevel.ERROR,
        logCreator,
      }),
      sendReceipt: {
        create(payload: { orderId: string }) {
          if (failing.delete(payload.orderId)) throw new Error('not yet');
          return receipt.create(payload);
        },
      },
    };
    const library = { jobs, defineMessage, messageHandler, InvalidMessageError, MessageContractError };
    stop = await runSample(sampleWith('docs/kafkajs.md', 'eachMessage'), { ...scope, ...library }, 'stop');
  });
  afterEach(() => stop());

  const paid = (orderId: string, id = orderId) => documentRecord(id, 'key', { orderId }, topic);
  const add = (id: string, destination: string) =>
    jobs.unitOfWork.execute(async ({ outbox }) => {
      outbox.add({ id, name: topic, version: '1', content: JSON.stringify({ orderId: id }) }, { destination, key: id });
    });
  const untilStaged = (orderId: string) => until(async () => (await setting.staged()).includes(orderId));

  test('retries a failed record before the next one, and skips a duplicate', async () => {
    failing.add('first');

    await setting.peer.send(topic, [paid('first'), paid('first'), paid('second')]);

    await untilStaged('second');
    expect(await setting.staged()).toEqual(['first', 'second']);
  });

  test('copies invalid records to the dead letter topic, and waits while that is missing', async () => {
    const invalid = [{ value: 'not JSON' }, { value: null }, { value: '{}' }, paid('other', 'kept')];

    await setting.peer.send(topic, [paid('kept'), ...invalid, paid('last')]);
    await until(() => kafkaJsErrors.some(text => text.includes('Could not send to Kafka')));
    expect(await setting.staged()).toEqual(['kept']);
    await setting.peer.createTopic('billing.dead');

    await untilStaged('last');
    expect(await setting.staged()).toEqual(['kept', 'last']);
    expect(await setting.peer.admin.fetchTopicOffsets('billing.dead')).toMatchObject([{ high: '4' }]);
  });

  test('publishes the outbox, where a deleted topic fails only its own messages', async () => {
    await setting.peer.createTopic('deleted');
    await add('before', 'deleted');
    await until(async () => (await jobs.outbox.get('before'))!.state === 'sent');
    await setting.peer.admin.deleteTopics({ topics: ['deleted'] });

    await add('after', 'deleted');
    await add('beside', topic);

    await untilStaged('beside');
    // The relay keeps retrying the message, so its state alternates with `sending`.
    await until(async () => {
      const { state, lastError } = (await jobs.outbox.get('after'))!;
      return state === 'pending' && lastError !== null;
    });
    expect((await jobs.outbox.get('after'))!.lastError).toContain('Could not send to Kafka');
  });
});
