import { Transport } from "./types-C4v-XIz8.cjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-Bxtl6Wr-.cjs";
import { EntityManager } from "@mikro-orm/core";
interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
export { Broker };
