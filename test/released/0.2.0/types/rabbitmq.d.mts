import { Broker, MissingPackageError } from "./missing-package-error-DOjElXnG.mjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-BNdBOI3S.mjs";
import { Logger } from "./handler-Ha_QvaIY.mjs";
import { EntityManager } from "@mikro-orm/core";
import { ConsumeMessage, Options, SocketOptions } from "amqplib";
interface RabbitmqOptions {
    readonly url: string | Options.Connect;
    readonly exchange?: string;
    readonly socket?: SocketOptions;
    readonly logger?: Logger;
}
interface RabbitmqConsumerOptions extends ConsumerOptions<ConsumeMessage> {
    readonly queue: string;
}
type Rabbitmq = Broker<RabbitmqConsumerOptions>;
declare function rabbitmq(options: RabbitmqOptions): Rabbitmq;
export { type HandleMessage, type HandlesMessages, MissingPackageError, Rabbitmq, type RabbitmqConsumerOptions, type RabbitmqOptions, type RunningConsumer, rabbitmq };
