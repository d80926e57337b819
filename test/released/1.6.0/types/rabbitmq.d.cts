import { Broker } from "./broker-DZtCEqfR.cjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-CwC-jhXt.cjs";
import { Logger, MissingPackageError, OutgoingMessage, WriteResult } from "./types-7bU_OyIX.cjs";
import { EntityManager } from "@mikro-orm/core";
import { ConsumeMessage, Options, SocketOptions } from "amqplib";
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
type Rabbitmq = Broker<RabbitmqConsumerOptions>;
declare function rabbitmq(options: RabbitmqOptions): Rabbitmq;
export { type HandleMessage, type HandlesMessages, MissingPackageError, Rabbitmq, type RabbitmqConsumerOptions, type RabbitmqOptions, type RunningConsumer, rabbitmq };
