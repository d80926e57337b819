import { Broker } from "./broker-7ec826f8.cjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-e32cb1a5.cjs";
import "@mikro-orm/core";
import { JsMsg } from "@nats-io/jetstream";
import { NodeConnectionOptions } from "@nats-io/transport-node";
import { Logger, MissingPackageError, OutgoingMessage, WriteResult } from "./types-e93dab67.cjs";
interface NatsOptions {
    readonly connection: Omit<NodeConnectionOptions, "reconnect" | "waitOnFirstConnect">;
    readonly write?: (message: OutgoingMessage) => WriteResult;
    readonly logger?: Logger;
}
interface NatsConsumerOptions extends ConsumerOptions<JsMsg> {
    readonly stream: string;
    readonly durable: string;
}
export type Nats = Broker<NatsConsumerOptions>;
export declare function nats(options: NatsOptions): Nats;
export { type HandleMessage, type HandlesMessages, MissingPackageError, type NatsConsumerOptions, type NatsOptions, type RunningConsumer };
