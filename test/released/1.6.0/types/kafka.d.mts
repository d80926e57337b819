import { Broker } from "./broker-7ec826f8.mjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-e32cb1a5.mjs";
import { KafkaConfig, Logger, MissingPackageError, OutgoingMessage, WriteResult } from "./types-e93dab67.cjs";
interface KafkaRecord {
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
    readonly timestamp: number;
    readonly key: Buffer | null;
    readonly value: Buffer | null;
    readonly headers: Readonly<Record<string, Buffer | undefined>>;
}
interface KafkaOptions {
    readonly connection: KafkaConfig;
    readonly producer?: KafkaConfig;
    readonly write?: (message: OutgoingMessage) => WriteResult;
    readonly logger?: Logger;
}
interface KafkaConsumerOptions extends ConsumerOptions<KafkaRecord> {
    readonly group: string;
    readonly topics: readonly string[];
    readonly filter?: (record: KafkaRecord) => boolean;
    readonly key?: (record: KafkaRecord) => string | null;
    readonly keepDeadLetters?: boolean;
    readonly config?: KafkaConfig;
}
export type Kafka = Broker<KafkaConsumerOptions>;
export declare function kafka(options: KafkaOptions): Kafka;
export { type HandleMessage, type HandlesMessages, type KafkaConsumerOptions, type KafkaOptions, type KafkaRecord, MissingPackageError, type RunningConsumer, type WriteResult };
