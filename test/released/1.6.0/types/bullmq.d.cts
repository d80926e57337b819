import { Queue } from "bullmq";
import { Message, Transport } from "./types-e93dab67.cjs";
export interface BullmqOptions {
    readonly queue: Pick<Queue, "addBulk">;
}
export interface BullmqMessage extends Message {
    readonly correlationId?: string;
}
export declare function bullmq(options: BullmqOptions): Transport;
