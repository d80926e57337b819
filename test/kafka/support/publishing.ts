import kafkajs, { type KafkaMessage } from 'kafkajs';
import type { OutgoingMessage, PublishAnswer, Transport } from '../../../src/core/messages/transport.ts';
import { aMessage } from '../../relay/world.ts';
import { until } from '../../support/until.ts';
import type { KafkaPeer } from './kafka-peer.ts';

export function outgoing(destination: string, id: string, fields: Partial<OutgoingMessage> = {}): OutgoingMessage {
  const message = aMessage({ id, ...(fields.content !== undefined && { content: fields.content }) });
  const empty = { key: null, correlationId: null, traceParent: null, traceState: null };

  return { ...message, document: JSON.stringify(message), destination, ...empty, ...fields };
}

export function publish(broker: Transport, ...messages: OutgoingMessage[]): Promise<readonly PublishAnswer[]> {
  return broker.publish(messages, new AbortController().signal) as Promise<readonly PublishAnswer[]>;
}

/** Retries as the relay would, and returns the receipt. */
export async function publishUntilStored(broker: Transport, message: OutgoingMessage): Promise<string> {
  let answer: PublishAnswer;
  await until(async () => typeof ([answer] = await publish(broker, message).catch(() => []))[0] === 'string');

  return answer as string;
}

/** By KafkaJS's port of Java's partitioner. */
export function partitionOf(key: string, count: number): number {
  const partitionMetadata = Array.from({ length: count }, (_, partitionId) => ({ partitionId, leader: 0 }));

  return kafkajs.Partitioners.DefaultPartitioner()({ partitionMetadata, message: { key } } as never);
}

export function keyFor(partition: number, count: number): string {
  return Array.from({ length: 100 }, (_, n) => `key-${n}`).find(key => partitionOf(key, count) === partition)!;
}

export async function countRecords(peer: KafkaPeer, topic: string): Promise<number> {
  return (await peer.admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0);
}

export async function readRecords(peer: KafkaPeer, topic: string): Promise<KafkaMessage[]> {
  const count = await countRecords(peer, topic);
  const records: KafkaMessage[] = [];
  const consumer = peer.client.consumer({ groupId: crypto.randomUUID(), maxWaitTimeInMs: 50 });
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage: async ({ message }) => void records.push(message) });
  await until(() => records.length >= count).finally(() => consumer.disconnect());

  return records;
}
