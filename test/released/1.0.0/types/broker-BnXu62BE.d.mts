import { Transport } from "./types-B9XDKulX.cjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-CvK8AeIO.mjs";
import { EntityManager } from "@mikro-orm/core";
interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
export { Broker };
