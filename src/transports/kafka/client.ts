import type { EventEmitter } from 'node:events';
import { promisify } from 'node:util';
import { settlesWithin } from '../../core/loops/waiting.ts';
import { clientOf } from '../missing-package-error.ts';
import type { KafkaConfig } from './options.ts';

// These types cover what we use of Confluent's client. Its own would make every build install a native addon.

export type KafkaError = Error & { readonly code: number };
type Callback<T = void> = (error: KafkaError | null, value: T) => void;

export interface Partition {
  readonly topic: string;
  readonly partition: number;
}

export interface Offset extends Partition {
  /** Absent or negative if the group has committed none. */
  readonly offset?: number;
  readonly metadata?: string;
}

export interface RawRecord extends Partition {
  readonly offset: number;
  readonly timestamp: number;
  readonly key?: Buffer | null;
  readonly value: Buffer | null;
  readonly headers?: ReadonlyArray<Record<string, Buffer>>;
}

export interface TopicDescription {
  readonly name: string;
  readonly topicId: { readonly base64: string };
  readonly error?: KafkaError;
  readonly authorizedOperations?: readonly number[];
  readonly partitions: ReadonlyArray<{ readonly partition: number; readonly leader?: object | null }>;
}

export interface Client extends EventEmitter {
  connect(options: object, done: Callback<unknown>): void;
  disconnect(done: Callback): void;
  clusterId(timeoutMs: number, done: Callback<string>): void;
}

export interface ProducerClient extends Client {
  setPollInBackground(isOn: boolean): void;
  // prettier-ignore
  produce(topic: string, partition: null, value: Buffer, key: string | null, at: null, opaque: unknown, headers: object[]): void;
}

export interface ConsumerClient extends Client {
  subscribe(topics: readonly string[]): void;
  unsubscribe(): void;
  setDefaultConsumeTimeout(ms: number): void;
  consume(count: number, done: Callback<RawRecord[]>): void;
  commit(offsets: Offset[]): void;
  committed(partitions: Partition[], timeoutMs: number, done: Callback<Offset[]>): void;
  rebalanceProtocol(): string;
  assignmentLost(): boolean;
  assign(partitions: Offset[]): void;
  unassign(): void;
  incrementalAssign(partitions: Offset[]): void;
  incrementalUnassign(partitions: Partition[]): void;
  pause(partitions: Partition[]): void;
  resume(partitions: Partition[]): void;
}

/** It shares a client's native handle without its lock, so that client must not disconnect during a call. */
export interface AdminClient {
  describeTopics(topics: string[], options: object, done: Callback<TopicDescription[]>): void;
}

export interface Clients {
  readonly Producer: new (config: KafkaConfig) => ProducerClient;
  readonly KafkaConsumer: new (config: KafkaConfig) => ConsumerClient;
  readonly AdminClient: { createFrom(client: Client): AdminClient };
}

/** @throws MissingPackageError */
export async function loadClients(): Promise<Clients> {
  // The cast keeps the type checker from resolving the package. Bundlers still see the literal.
  const load = () => import('@confluentinc/kafka-javascript' as string) as Promise<{ default: Clients }>;

  return (await clientOf('@confluentinc/kafka-javascript', load)).default;
}

export function nameOf({ topic, partition }: Partition): string {
  return `${topic}:${partition}`;
}

/** librdkafka logs what it retries by itself: failed connects and commits, and offsets that it had to reset. */
export function watchLog(client: Client, warn: (text: string) => void): void {
  client.on('event.log', ({ severity, message }: { severity: number; message: string }) => {
    if (severity <= 4) warn(message.replace(/^\[thrd:.*?\]: | \(after \d+ms.*$/g, ''));
  });
  // A failed token refresh.
  client.on('error', (error: Error) => warn(error.message));
}

export async function connect(client: Client): Promise<void> {
  // `connect()` reports only "transport failure". The cause, such as a wrong password, is logged.
  let cause: string | undefined;
  watchLog(client, text => (cause = text));
  try {
    await promisify(client.connect.bind(client))({ timeout: 5000, allTopics: false });
  } catch (error) {
    release(client);
    throw new Error(`Could not connect to Kafka: ${cause ?? (error as Error).message}`, { cause: error });
  }
}

/** Never rejects. Without a broker, the client continues to close in the background. */
export async function disconnect(client: Client): Promise<void> {
  const closed = new Promise(resolve => client.disconnect(resolve)).then(() => release(client));
  await settlesWithin(closed, 5000);
}

/** The addon never frees a consumer's `rebalance_cb`, which retains the client and all that its listeners reach. */
function release(client: Client): void {
  client.removeAllListeners().on('error', () => {});
}
