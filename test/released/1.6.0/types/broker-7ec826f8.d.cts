import { EntityManager } from "@mikro-orm/core";
import { Transport } from "./types-e93dab67.cjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-e32cb1a5.cjs";
export interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
