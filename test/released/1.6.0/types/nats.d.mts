import { Broker } from "./broker-DZtCEqfR.mjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-CwC-jhXt.mjs";
import { Logger, MissingPackageError, OutgoingMessage, WriteResult } from "./types-7bU_OyIX.cjs";
import { EntityManager } from "@mikro-orm/core";
import { JsMsg } from "@nats-io/jetstream";
import { NodeConnectionOptions } from "@nats-io/transport-node";
interface NatsOptions {
    readonly connection: Omit<NodeConnectionOptions, "reconnect" | "waitOnFirstConnect">;
    readonly write?: (message: OutgoingMessage) => WriteResult;
    readonly logger?: Logger;
}
interface NatsConsumerOptions extends ConsumerOptions<JsMsg> {
    readonly stream: string;
    readonly durable: string;
}
type Nats = Broker<NatsConsumerOptions>;
declare function nats(options: NatsOptions): Nats;
export { type HandleMessage, type HandlesMessages, MissingPackageError, Nats, type NatsConsumerOptions, type NatsOptions, type RunningConsumer, nats };
