import { InvalidOptionError } from '../../core/basics/errors.ts';
import { isObject } from '../../core/basics/known-options.ts';

/** Configuration properties of librdkafka, such as `bootstrap.servers`. */
export type KafkaConfig = Readonly<Record<string, unknown>>;

/** The options that take properties: for all clients, for the producer, and for one consumer. */
type Place = 'connection' | 'producer' | 'config';

export const tokenCallback = 'oauthbearer_token_refresh_cb';

const aliases = new Map([
  ['metadata.broker.list', 'bootstrap.servers'],
  ['max.in.flight.requests.per.connection', 'max.in.flight'],
  ['sasl.mechanisms', 'sasl.mechanism'],
  ['queue.buffering.max.ms', 'linger.ms'],
  ['message.send.max.retries', 'retries'],
  ['compression.codec', 'compression.type'],
  ['request.required.acks', 'acks'],
  ['delivery.timeout.ms', 'message.timeout.ms'],
  ['auto.commit.enable', 'enable.auto.commit'],
  ['fetch.message.max.bytes', 'max.partition.fetch.bytes'],
]);

const ofProducer =
  /^(acks|retries|partitioner|linger|batch|compression|delivery|request|queue|queuing|sticky|transaction(al)?|message\.timeout|enable\.(idempotence|gapless))\b/;
const ofConsumer =
  /^(group|session|heartbeat|coordinator|fetch|queued|auto|offset|isolation|check|partition\.assignment|max\.(poll|partition)|enable\.(auto|partition))\b/;

const isTrue = /^(true|t|1)$/i;
const isFalse = /^(false|f|0)$/i;
const commitsItself = 'the consumer commits an offset only after its record is handled';
const readsLog = "the causes of failures come from the client's log";

/** The properties on which a guarantee depends. Those without valid values can't be set. */
const restricted = new Map<string, readonly [rule: string, reason: string, valid?: RegExp]>([
  ['acks', ["be 'all'", 'a message counts as sent only when all in-sync replicas have it', /^(all|-1)$/i]],
  ['enable.idempotence', ['be true', 'a retry could otherwise reorder or repeat records', isTrue]],
  ['enable.gapless.guarantee', ['be false', 'one refused record would fail all others', isFalse]],
  ['transactional.id', ['not be set', 'the relay uses no Kafka transactions']],
  ['partitioner', ["hash the key, like 'murmur2_random'", 'a key has an order only within one partition', /^(murmur2|consistent|fnv1a)(_random)?$/]],
  ['delivery.report.only.error', ['be false', 'the relay waits for the result of each record', isFalse]],
  ['group.id', ['not be set', 'the option `group` of `consume()` names the group']],
  ['group.protocol.type', ["be 'consumer'", "other members couldn't join the group", /^consumer$/]],
  ['enable.auto.commit', ['be false', commitsItself, isFalse]],
  ['enable.auto.offset.store', ['be false', commitsItself, isFalse]],
  ['auto.commit.interval.ms', ['not be set', commitsItself]],
  ['offset.store.method', ["be 'broker'", "a partition's next owner needs its offset", /^broker$/i]],
  ['auto.offset.reset', ["be 'earliest' or 'latest'", 'a partition without a valid offset would never be read', /^(smallest|earliest|beginning|largest|latest|end)$/i]],
  ['isolation.level', ["be 'read_committed'", 'the records of aborted transactions would take effect', /^read_committed$/i]],
  ['enable.partition.eof', ['be true', "the consumer commits past transaction markers at a partition's end", isTrue]],
  ['statistics.interval.ms', ['be 5000', '`health()` depends on these statistics', /^5000$/]],
  ['topic.metadata.refresh.interval.ms', ['be positive', 'added partitions would never be found', /^[1-9]\d*$/]],
  ['api.version.request', ['be true', 'the old protocol has no headers', isTrue]],
  ['log_level', ['be from 4 to 7', readsLog, /^[4-7]$/]],
  ['log.queue', ['be false', readsLog, isFalse]],
  ['enabled_events', ['not be set', "the transport handles the client's events"]],
  ['debug', ['not be set', "only the client's warnings and errors are logged"]],
]); // prettier-ignore

/** The space-separated options of KafkaJS, NestJS and Confluent's promise API, and what replaces them. */
const foreign: ReadonlyArray<readonly [options: string, advice: string]> = [
  ['brokers', "Use `connection: { 'bootstrap.servers': 'host1:9092,host2:9092' }`."],
  ['ssl', "Use `connection: { 'security.protocol': 'ssl' }`, or 'sasl_ssl' with SASL. Certificates go into 'ssl.ca.pem', 'ssl.certificate.pem' and 'ssl.key.pem'."],
  ['sasl', "Use `connection: { 'security.protocol': 'sasl_ssl', 'sasl.mechanism': 'SCRAM-SHA-512', 'sasl.username': …, 'sasl.password': … }`."],
  ['oauthBearerProvider', `Use \`connection: { ${tokenCallback} }\`.`],
  ['clientId', "Use `connection: { 'client.id': … }`."],
  ['client kafkaJS options', "Use librdkafka's properties, as in `kafka({ connection: { 'bootstrap.servers': 'host:9092' } })`, and `consume(jobs, { group, topics }, handler)`."],
  ['groupId', "Use the option `group` of `consume()`. NestJS appends '-server' to its `groupId` by default: keep that suffix, or the group reads its topics again."],
  ['fromBeginning subscribe', "Remove it: a new group reads from the beginning. To start at the end, set the group's offsets before its first start, with `kafka-consumer-groups.sh --reset-offsets --to-latest`."],
  ['topic', "Use the option `topics` of `consume()`. The relay sends to a message's `destination`, or else its name."],
  ['partition createPartitioner', "A message's `key` selects its partition, as in KafkaJS 2 and Java."],
  ['eachMessage eachBatch run', 'Pass the handler as the third argument of `consume()`.'],
  ['partitionsConsumedConcurrently', 'Use the option `concurrency` of `consume()`.'],
  ['autoCommit autoCommitInterval autoCommitThreshold', `Remove it: ${commitsItself}.`],
  ['sessionTimeout', "Use `config: { 'session.timeout.ms': … }` in `consume()`."],
  ['heartbeatInterval', "Use `config: { 'heartbeat.interval.ms': … }` in `consume()`."],
  ['rebalanceTimeout', "Use `config: { 'max.poll.interval.ms': … }` in `consume()`."],
  ['connectionTimeout authenticationTimeout', "Use `connection: { 'socket.connection.setup.timeout.ms': … }`."],
  ['allowAutoTopicCreation', "Use `producer: { 'allow.auto.create.topics': true }`. A consumer's topics must exist."],
  ['compression', "Use `producer: { 'compression.type': 'gzip' }`."],
  ['idempotent', 'Remove it: the producer is always idempotent.'],
  ['logLevel logCreator', 'Use the option `logger` of `kafka()`.'],
  ['retry', 'Remove it: the client reconnects by itself, and the inbox and outbox retry messages.'],
]; // prettier-ignore

/**
 * Validates librdkafka's properties as far as that is possible without the client, and returns them under one name
 * each, so that an alias overrides a default. Any value may be a secret, so errors have only its type.
 *
 * @throws InvalidOptionError
 */
export function checkedProperties(place: Place, properties: unknown): KafkaConfig {
  if (Object.prototype.toString.call(properties) !== '[object Object]') {
    throw invalid(place, "be an object with librdkafka's properties", properties);
  }
  refuseForeign(properties, `${place}.`);
  const checked = new Map<string, unknown>();

  for (const [given, value] of Object.entries(properties as object)) {
    const name = checkedName(place, given, value);
    checkValue(`${place}.${given}`, name, value);
    if (checked.has(name) && String(checked.get(name)) !== String(value)) {
      throw invalid(`${place}.${given}`, 'not contradict its alias', value, 'Set only one of them.');
    }
    checkPlace(place, given, name, value);
    checked.set(name, name === 'bootstrap.servers' ? checkedServers(`${place}.${given}`, value) : value);
  }

  return Object.fromEntries(checked);
}

/** @throws InvalidOptionError for an option of another Kafka client */
export function refuseForeign(options: unknown, path = ''): void {
  for (const [option, value] of Object.entries(isObject(options) ? options : {})) {
    const advice = foreign.find(([names]) => names.split(' ').includes(option))?.[1];
    if (advice !== undefined) throw unknown(path + option, value, advice);
  }
}

/** Returns the shared properties that apply to one client. librdkafka warns of the others. */
export function sharedWith(place: 'producer' | 'config', connection: KafkaConfig): KafkaConfig {
  return Object.fromEntries(Object.entries(connection).filter(([name, value]) => appliesTo(place, name, value)));
}

/** Without a protocol, librdkafka ignores certificates and credentials, and connects in plain text. */
export function checkSecurity(properties: KafkaConfig): void {
  const needing = Object.keys(properties).find(name => /^(ssl\.|sasl\.|oauthbearer_)/.test(name));
  if (needing !== undefined && properties['security.protocol'] === undefined) {
    const advice = "Use 'ssl', 'sasl_ssl' or 'sasl_plaintext'.";
    throw invalid('connection.security.protocol', `be set together with \`${needing}\``, undefined, advice);
  }
}

/** The error's `value` is only the type of the value. */
export function invalid(option: string, rule: string, value: unknown, advice?: string): InvalidOptionError {
  const message = `Invalid option: \`${option}\` must ${rule}.${advice === undefined ? '' : ` ${advice}`}`;
  return new InvalidOptionError(option, rule, typeof value, { message });
}

export function unknown(option: string, value: unknown, advice: string): InvalidOptionError {
  const message = `Unknown option \`${option}\`. ${advice}`;
  return new InvalidOptionError(option, 'be a known option', typeof value, { message });
}

function checkedName(place: Place, given: string, value: unknown): string {
  // The rest of a name such as `sasl.password=…` may be a secret.
  const [start] = /^[\w.]*/.exec(given)!;
  if (start !== given) {
    throw unknown(`${place}.${start}…`, value, "A property's name has only letters, digits, dots and underscores.");
  }

  // librdkafka accepts the prefix `topic.` for the properties of topics.
  const name = given.replace(/^topic\.(?!metadata\.|blacklist$)/, '');
  if (name.endsWith('_cb') && name !== tokenCallback) {
    throw invalid(`${place}.${given}`, "not be set, because the transport handles the client's events", value);
  }
  if (
    !/^([a-z\d_]+(\.[a-z\d_]+)+|acks|retries|partitioner)$/.test(name) &&
    !restricted.has(name) &&
    name !== tokenCallback
  ) {
    throw unknown(`${place}.${given}`, value, "Use librdkafka's property names, such as 'client.id'.");
  }

  return aliases.get(name) ?? name;
}

/** The client converts every value to a string, also `undefined`, and reads '8s' as 8. */
function checkValue(option: string, name: string, value: unknown): void {
  if (name === tokenCallback) {
    if (typeof value !== 'function') throw invalid(option, 'be a function', value);
    return;
  }
  if (value === undefined || value === null || Number.isNaN(value) || (isText(value) && String(value).trim() === '')) {
    throw invalid(option, 'have a value', value, 'Is an environment variable missing? To use the default, omit it.');
  }
  if (!isText(value) && typeof value !== 'number' && typeof value !== 'boolean') {
    throw invalid(option, 'be a string, a number or a boolean', value);
  }
  if (/[\r\n]$/.test(String(value)) && !/\.pem$|^bootstrap\./.test(name)) {
    throw invalid(option, 'not end with a line break', value, 'Trim a value that comes from a file.');
  }
  if (/\.(ms|seconds|k?bytes|size|messages)$/.test(name) && !/^\s*-?(0|[1-9]\d*)(\.\d+)?\s*$/.test(String(value))) {
    throw invalid(option, 'be a number without a unit', value);
  }

  const [rule, reason, valid] = restricted.get(name) ?? [];
  if (rule !== undefined && !valid?.test(String(value))) throw invalid(option, `${rule}, because ${reason}`, value);
}

/** Where librdkafka takes a string, it also takes a Buffer with a file's content, or a list of strings. */
function isText(value: unknown): value is string | Buffer | string[] {
  const isList = Array.isArray(value) && value.every(each => typeof each === 'string');
  return typeof value === 'string' || Buffer.isBuffer(value) || isList;
}

function checkPlace(place: Place, given: string, name: string, value: unknown): void {
  if (place === 'connection' || appliesTo(place, name, value)) return;

  const advice = `Move it to ${place === 'config' ? '`producer` of `kafka()`' : '`config` of `consume()`'}.`;
  throw invalid(`${place}.${given}`, 'not be set, because it is for the other kind of client', value, advice);
}

function appliesTo(place: 'producer' | 'config', name: string, value: unknown): boolean {
  if (place === 'producer') return !ofConsumer.test(name);

  // A consumer would create a deleted topic again, with the broker's defaults.
  return name === 'allow.auto.create.topics' ? isFalse.test(String(value)) : !ofProducer.test(name);
}

/** librdkafka only logs an address that it can't parse, with any password in it. */
function checkedServers(option: string, value: unknown): string {
  const address = /^(?!undefined(:|$))((sasl_)?(plaintext|ssl):\/\/)?([\w.-]+|\[[\w:.%]+\])(:\d{1,5})?$/i;
  const servers = String(value).match(/[^\s,]+/g) ?? [];
  if (!isText(value) || servers.length === 0 || !servers.every(each => address.test(each))) {
    throw invalid(option, "list the brokers, as in 'host1:9092,host2:9092'", value);
  }

  return servers.join();
}
