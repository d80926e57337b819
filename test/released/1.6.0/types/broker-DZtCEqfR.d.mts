import { Transport } from "./types-7bU_OyIX.cjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-CwC-jhXt.mjs";
import { EntityManager } from "@mikro-orm/core";
interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
export { Broker };
