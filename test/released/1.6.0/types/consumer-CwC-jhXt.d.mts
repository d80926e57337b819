import { Message, Unit } from "./types-7bU_OyIX.cjs";
import { UnitOfWork } from "./unit-of-work-BHiT4GBy.mjs";
import { EntityManager } from "@mikro-orm/core";
interface HandlesMessages<Em extends EntityManager> {
    readonly unitOfWork: {
        consume: UnitOfWork<Em>["consume"];
        consumeBatch?: UnitOfWork<Em>["consumeBatch"];
    };
}
type HandleMessage<Em extends EntityManager> = (unit: Unit<Em>, message: Message) => Promise<void>;
interface ConsumerOptions<Delivery> {
    readonly consumer?: string;
    readonly concurrency?: number;
    readonly read?: (delivery: Delivery) => Message;
    readonly key?: (delivery: Delivery) => string | null;
    readonly keepDeadLetters?: boolean;
}
interface RunningConsumer {
    stop(): Promise<void>;
}
export { ConsumerOptions, HandleMessage, HandlesMessages, RunningConsumer };
