import fs from 'node:fs';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { kafka, type Kafka } from '../../src/transports/kafka/index.ts';
import { freePorts } from '../brokers/support/server-process.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { KafkaCluster } from './support/kafka-server.ts';
import { outgoing, publish, publishUntilStored } from './support/publishing.ts';

describeWithKafka('publishing to a cluster that loses a node', () => {
  let cluster: KafkaCluster;
  let peer: KafkaPeer;
  let broker: Kafka;

  beforeAll(async () => {
    // The first node is the only controller, so that the second can fail.
    cluster = await KafkaCluster.start({
      nodes: 2,
      settings: ({ id }, defaults) => ({
        'controller.quorum.voters': String(defaults['controller.quorum.voters']).split(',')[0]!,
        ...(id === 1 && { 'process.roles': 'broker', listeners: defaults['advertised.listeners']! }),
      }),
    });
  });
  beforeEach(async () => {
    peer = await KafkaPeer.connect(cluster.brokers.slice(0, 1));
    broker = kafka({ connection: cluster.connection });
  });
  afterEach(() => Promise.all([broker.close(), peer.close()]));
  afterAll(() => cluster.stop());

  async function createTopic(topic: string, replicas: number[]): Promise<void> {
    const configEntries = [{ name: 'min.insync.replicas', value: String(replicas.length) }];
    const replicaAssignment = [{ partition: 0, replicas }];
    await peer.admin.createTopics({ topics: [{ topic, replicaAssignment, configEntries }], waitForLeaders: false });
  }

  test('a topic that is created again on another node, with a lower leader epoch, gets the later messages', async () => {
    await createTopic('moved', [1]);
    await cluster.nodes[1]!.process.crash();
    await cluster.nodes[1]!.process.start();
    await publishUntilStored(broker, outgoing('moved', 'first'));
    await peer.admin.deleteTopics({ topics: ['moved'] });
    await createTopic('moved', [0]);

    // It takes longer than one `until()` waits.
    const send = () => publishUntilStored(broker, outgoing('moved', 'm-1'));
    expect(await send().catch(send)).toBe('moved:0:0');
  });
});

describeWithKafka('publishing after the password has changed', () => {
  let cluster: KafkaCluster;
  let broker: Kafka;
  afterAll(() => broker.close().then(() => cluster.stop()));

  test('the outage names the failed authentication', async () => {
    const [port] = await freePorts(1);
    const listener = `,SASL_PLAINTEXT://127.0.0.1:${port}`;
    cluster = await KafkaCluster.start({
      settings: (_, defaults) => ({
        listeners: defaults.listeners + listener,
        'advertised.listeners': defaults['advertised.listeners'] + listener,
        'listener.security.protocol.map': `${defaults['listener.security.protocol.map']},SASL_PLAINTEXT:SASL_PLAINTEXT`,
        'sasl.enabled.mechanisms': 'PLAIN',
        'listener.name.sasl_plaintext.plain.sasl.jaas.config':
          'org.apache.kafka.common.security.plain.PlainLoginModule required user_app="old-secret";',
      }),
    });
    const sasl = {
      'security.protocol': 'sasl_plaintext',
      'sasl.mechanisms': 'PLAIN',
      'sasl.username': 'app',
      'sasl.password': 'old-secret',
    };
    broker = kafka({ connection: { 'bootstrap.servers': `127.0.0.1:${port}`, ...sasl } });
    const peer = await KafkaPeer.connect(cluster.brokers);
    await peer.createTopic('orders').finally(() => peer.close());
    await publishUntilStored(broker, outgoing('orders', 'first'));
    const { folder, process: server } = cluster.nodes[0]!;

    await server.crash();
    fs.writeFileSync(
      `${folder}.properties`,
      fs.readFileSync(`${folder}.properties`, 'utf8').replace('old-secret', 'new'),
    );
    await server.start();

    let error = '';
    await until(async () =>
      /unreachable.*authentication/i.test(
        (error = await publish(broker, outgoing('orders', 'm-1')).then(() => '', String)),
      ),
    );
    expect(error).not.toContain('old-secret');
  });
});
