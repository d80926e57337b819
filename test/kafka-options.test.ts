import { inspect } from 'node:util';
import { describe, expect, test } from '@jest/globals';
import { InvalidOptionError } from '../src/index.ts';
import { kafka } from '../src/transports/kafka/index.ts';
import { consumerConfigOf, producerConfigOf, resolveKafkaOptions } from '../src/transports/kafka/options.ts';

const secret = 'hunter2';
const servers = { 'bootstrap.servers': '127.0.0.1:1' };
const source = { group: 'billing', topics: ['orders'] };

/** Without `jobs`, any SQL would throw another error. */
async function refusalOf(options: unknown, ofConsumer: unknown = source): Promise<InvalidOptionError> {
  const start = async () => kafka(options as never).consume(null as never, ofConsumer as never, async () => {});
  const error: unknown = await start().catch((thrown: unknown) => thrown);

  expect(error).toBeInstanceOf(InvalidOptionError);
  expect(inspect(error, { depth: null, showHidden: true })).not.toContain(secret);
  return error as InvalidOptionError;
}

const places = {
  kafka: (added: object) => refusalOf({ connection: servers, ...added }),
  connection: (added: object) => refusalOf({ connection: { ...servers, ...added } }),
  producer: (producer: object) => refusalOf({ connection: servers, producer }),
  consume: (added: object) => refusalOf({ connection: servers }, { ...source, ...added }),
  config: (config: object) => refusalOf({ connection: servers }, { ...source, config }),
};

function configsOf(connection: object, producer = {}, config = {}) {
  const options = resolveKafkaOptions({ connection: { ...servers, ...connection }, producer });
  return { producer: producerConfigOf(options), consumer: consumerConfigOf(options, { ...source, config }) };
}

describe("Kafka's options", () => {
  test.each([
    ['brokers', [`${secret}:9092`], 'bootstrap.servers'],
    ['ssl', { key: secret }, 'security.protocol'],
    ['sasl', { password: secret }, 'sasl.password'],
    ['clientId', 'shop', 'client.id'],
    ['groupId', 'billing', '`group`'],
    ['fromBeginning', true, '--reset-offsets --to-latest'],
    ['topic', 'orders', '`topics`'],
    ['partition', 0, '`key`'],
    ['client', { sasl: { password: secret } }, 'connection'],
    ['kafkaJS', { sasl: { password: secret } }, 'connection'],
  ])("another client's `%s` is refused everywhere, with the name of ours", async (option, value, ours) => {
    for (const refuse of Object.values(places)) {
      const error = await refuse({ [option]: value });

      expect(error.option.split('.').at(-1)).toBe(option);
      expect(error.message).toContain(ours);
    }
  });

  test.each<[keyof typeof places, string, unknown, string]>([
    ['kafka', 'consumer', { groupId: 'billing' }, "'-server'"],
    ['kafka', 'sasl.password', secret, 'go into `connection`'],
    ['kafka', 'topics', ['orders'], 'Pass it to `consume()`'],
    ['kafka', 'conection', { 'sasl.password': secret }, 'Did you mean `connection`?'],
    ['kafka', 'connection', `kafka://app:${secret}@host`, 'be an object'],
    ['kafka', 'connection', undefined, 'be an object'],
    ['kafka', 'connection', {}, '`connection.bootstrap.servers` must list the brokers'],
    ['kafka', 'producer', null, 'be an object'],
    ['kafka', 'logger', {}, 'have the methods'],
    ['consume', 'consumer', { groupId: 'billing' }, '`group`'],
    ['consume', 'session.timeout.ms', 6000, 'go into `config`'],
    ['consume', 'connection', { 'sasl.password': secret }, 'Pass it to `kafka()`'],
    ['consume', 'grup', 'billing', 'Did you mean `group`?'],
    ['consume', 'group', undefined, '`group`'],
    ['consume', 'topics', 'orders', 'be an array'],
    ['consume', 'topics', [], 'at least one'],
    ['consume', 'topics', [/orders/], 'a string that begins with `^`'],
    ['consume', 'topics', [undefined], 'got undefined'],
    ['consume', 'topics', ['orders,payments'], "got 'orders,payments'"],
    ['consume', 'topics', ['orders.*'], 'begin with `^`'],
    ['consume', 'topics', ['..'], '1 to 249'],
    ['consume', 'topics', ['x'.repeat(250)], '1 to 249'],
    ['consume', 'topics', ['^orders('], 'regular expressions'],
    ['consume', 'filter', true, 'be a function'],
    ['consume', 'read', 'json', 'be a function'],
    ['consume', 'read', async () => {}, 'be synchronous'],
    ['consume', 'config', new Map(), 'be an object'],
    ['consume', 'config', null, 'be an object'],
    ['connection', 'bootstrap.servers', undefined, 'environment variable'],
    ['connection', 'bootstrap.servers', 'undefined:9092', 'list the brokers'],
    ['connection', 'bootstrap.servers', 'host:undefined', 'list the brokers'],
    ['connection', 'bootstrap.servers', ',', 'list the brokers'],
    ['connection', 'bootstrap.servers', 9092, 'list the brokers'],
    ['connection', 'bootstrap.servers', `sasl_ssl://app:${secret}@host:9092`, 'list the brokers'],
    ['connection', 'metadata.broker.list', 'other:9092', 'contradict its alias'],
    ['connection', 'sasl.password', undefined, 'environment variable'],
    ['connection', 'sasl.password', `${secret}\n`, 'line break'],
    ['connection', 'security.protocol', 'ssl\r', 'line break'],
    ['connection', 'sasl.password', null, 'environment variable'],
    ['connection', 'sasl.password', '', 'environment variable'],
    ['connection', 'sasl.password', Promise.resolve(secret), 'be a string'],
    ['connection', 'sasl.password', () => secret, 'be a string'],
    ['connection', 'sasl.password', secret, '`connection.security.protocol` must be set'],
    ['connection', `sasl.password=${secret}`, true, 'only letters'],
    ['connection', 'SASL_PASSWORD', secret, "librdkafka's property names"],
    ['connection', 'oauthbearer_token_refresh_cb', secret, 'be a function'],
    ['connection', 'socket.timeout.ms', Number.NaN, 'environment variable'],
    ['connection', 'socket.timeout.ms', '30s', 'without a unit'],
    ['config', 'ssl.ca.location', 'ca.pem', '`connection.security.protocol` must be set'],
    ['config', 'linger.ms', 5, 'Move it to `producer`'],
    ['config', 'allow.auto.create.topics', true, 'Move it to `producer`'],
    ['producer', 'session.timeout.ms', 6000, 'Move it to `config`'],
  ])('in `%s`, a wrong `%s` (%p) is refused', async (place, option, value, text) => {
    expect((await places[place]({ [option]: value })).message).toContain(text);
  });

  test.each<[place: 'producer' | 'config', name: string, wrong: unknown, right?: unknown]>([
    ['producer', 'acks', 1, 'all'],
    ['producer', 'request.required.acks', 0, -1],
    ['producer', 'topic.acks', 1, '-1'],
    ['producer', 'enable.idempotence', 'false', true],
    ['producer', 'enable.gapless.guarantee', true, false],
    ['producer', 'transactional.id', 'relay'],
    ['producer', 'partitioner', 'random', 'consistent_random'],
    ['producer', 'delivery.report.only.error', true, false],
    ['producer', 'dr_cb', false],
    ['producer', 'event_cb', false],
    ['producer', 'log_level', 3, 4],
    ['producer', 'log.queue', true, false],
    ['producer', 'debug', 'all'],
    ['config', 'group.id', 'other', 'billing'],
    ['config', 'enable.auto.commit', true, false],
    ['config', 'auto.commit.enable', 'true', 'false'],
    ['config', 'enable.auto.offset.store', true, false],
    ['config', 'enable.partition.eof', false, true],
    ['config', 'auto.offset.reset', 'error', 'latest'],
    ['config', 'isolation.level', 'read_uncommitted', 'read_committed'],
    ['config', 'statistics.interval.ms', 0, 5000],
    ['config', 'topic.metadata.refresh.interval.ms', -1, 1000],
    ['config', 'rebalance_cb', () => {}],
    ['config', 'offset_commit_cb', true],
  ])('in `%s` and `connection`, `%s` is refused if it breaks a guarantee', async (...[place, name, wrong, right]) => {
    for (const each of [place, 'connection'] as const) {
      expect(await places[each]({ [name]: wrong })).toMatchObject({
        option: `${each}.${name}`,
        message: expect.stringContaining('because'),
      });
    }

    const valid = right === undefined ? {} : { [name]: right };
    expect(() => (place === 'producer' ? configsOf({}, valid) : configsOf({}, {}, valid))).not.toThrow();
  });

  test('an alias overrides a default, and the more specific option overrides an alias', () => {
    const { producer } = configsOf({ 'delivery.timeout.ms': 3000, 'queue.buffering.max.ms': 7 }, { 'linger.ms': 9 });

    expect(producer).toMatchObject({ 'message.timeout.ms': 3000, 'linger.ms': 9 });
    expect(Object.keys(producer)).not.toContain('queue.buffering.max.ms');
  });

  test('each client gets only the shared properties that apply to it', () => {
    const ofProducer = { 'compression.type': 'lz4', 'allow.auto.create.topics': true };
    const { producer, consumer } = configsOf({ ...ofProducer, 'session.timeout.ms': 45_000 });

    expect(producer).toMatchObject(ofProducer);
    expect(producer['session.timeout.ms']).toBeUndefined();
    expect(consumer['session.timeout.ms']).toBe(45_000);
    expect(Object.keys(consumer).filter(name => name in ofProducer)).toEqual([]);
  });

  test('a larger `message.max.bytes` raises the size of a fetch', () => {
    expect(configsOf({ 'message.max.bytes': '5000000' }).consumer['fetch.max.bytes']).toBe(5_000_000);
  });

  test.each([[['a:1', 'SSL://b:2', '[::1]:3']], [' a:1, SSL://b:2,[::1]:3,\r\n']])('the brokers may be %j', brokers => {
    expect(configsOf({ 'bootstrap.servers': brokers }).producer['bootstrap.servers']).toBe('a:1,SSL://b:2,[::1]:3');
  });
});
