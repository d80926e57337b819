import { EntityManager } from "@mikro-orm/core";
import { Message, Unit } from "./types-e93dab67.cjs";
import { UnitOfWork } from "./unit-of-work-e9193164.cjs";
export interface HandlesMessages<Em extends EntityManager> {
    readonly unitOfWork: {
        consume: UnitOfWork<Em>["consume"];
        consumeBatch?: UnitOfWork<Em>["consumeBatch"];
    };
}
export type HandleMessage<Em extends EntityManager> = (unit: Unit<Em>, message: Message) => Promise<void>;
export interface ConsumerOptions<Delivery> {
    readonly consumer?: string;
    readonly concurrency?: number;
    readonly read?: (delivery: Delivery) => Message;
    readonly key?: (delivery: Delivery) => string | null;
    readonly keepDeadLetters?: boolean;
}
export interface RunningConsumer {
    stop(): Promise<void>;
}
