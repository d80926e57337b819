import { Message, Transport } from "./types-C4v-XIz8.cjs";
import { Queue } from "bullmq";
interface BullmqOptions {
    readonly queue: Pick<Queue, "addBulk">;
}
interface BullmqMessage extends Message {
    readonly correlationId?: string;
}
declare function bullmq(options: BullmqOptions): Transport;
export { BullmqMessage, BullmqOptions, bullmq };
