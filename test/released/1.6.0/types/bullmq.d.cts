import { Message, Transport } from "./types-7bU_OyIX.cjs";
import { Queue } from "bullmq";
interface BullmqOptions {
    readonly queue: Pick<Queue, "addBulk">;
}
interface BullmqMessage extends Message {
    readonly correlationId?: string;
}
declare function bullmq(options: BullmqOptions): Transport;
export { BullmqMessage, BullmqOptions, bullmq };
