import { Broker } from "./broker-7ec826f8.cjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-e32cb1a5.cjs";
import "@mikro-orm/core";
import { ConsumeMessage, Options, SocketOptions } from "amqplib";
import { Logger, MissingPackageError, OutgoingMessage, WriteResult } from "./types-e93dab67.cjs";
interface RabbitmqWriteResult extends WriteResult {
    readonly exchange?: string;
    readonly mandatory?: boolean;
}
interface RabbitmqOptions {
    readonly url: string | Options.Connect;
    readonly exchange?: string;
    readonly socket?: SocketOptions;
    readonly write?: (message: OutgoingMessage) => RabbitmqWriteResult;
    readonly logger?: Logger;
}
interface RabbitmqConsumerOptions extends ConsumerOptions<ConsumeMessage> {
    readonly queue: string;
    readonly prefetch?: number;
}
export type Rabbitmq = Broker<RabbitmqConsumerOptions>;
export declare function rabbitmq(options: RabbitmqOptions): Rabbitmq;
export { type HandleMessage, type HandlesMessages, MissingPackageError, type RabbitmqConsumerOptions, type RabbitmqOptions, type RunningConsumer };
