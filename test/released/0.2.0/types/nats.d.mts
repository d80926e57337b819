import { Broker, MissingPackageError } from "./missing-package-error-DOjElXnG.mjs";
import { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-BNdBOI3S.mjs";
import { Logger } from "./handler-Ha_QvaIY.mjs";
import { EntityManager } from "@mikro-orm/core";
import { JsMsg } from "@nats-io/jetstream";
import { NodeConnectionOptions } from "@nats-io/transport-node";
interface NatsOptions {
    readonly connection: Omit<NodeConnectionOptions, "reconnect" | "waitOnFirstConnect">;
    readonly logger?: Logger;
}
interface NatsConsumerOptions extends ConsumerOptions<JsMsg> {
    readonly stream: string;
    readonly durable: string;
}
type Nats = Broker<NatsConsumerOptions>;
declare function nats(options: NatsOptions): Nats;
export { type HandleMessage, type HandlesMessages, MissingPackageError, Nats, type NatsConsumerOptions, type NatsOptions, type RunningConsumer, nats };
