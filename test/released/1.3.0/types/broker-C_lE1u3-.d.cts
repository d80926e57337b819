import { Transport } from "./types-BmCUoIp7.cjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-CuOamgmM.cjs";
import { EntityManager } from "@mikro-orm/core";
interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
export { Broker };
