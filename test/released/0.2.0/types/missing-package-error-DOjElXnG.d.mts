import { JobsError } from "./errors-CaYAPlQt.mjs";
import { Transport } from "./transport-CefghRob.mjs";
import { HandleMessage, HandlesMessages, RunningConsumer } from "./consumer-BNdBOI3S.mjs";
import { EntityManager } from "@mikro-orm/core";
interface Broker<ConsumerOptions> extends Required<Transport> {
    consume<Em extends EntityManager>(jobs: HandlesMessages<Em>, options: ConsumerOptions, handle: HandleMessage<Em>): Promise<RunningConsumer>;
}
declare class MissingPackageError extends JobsError {
    readonly code = "MISSING_PACKAGE";
    readonly packageName: string;
    constructor(packageName: string, options?: ErrorOptions);
}
export { Broker, MissingPackageError };
