import { JobsError } from "./errors-CaYAPlQt.mjs";
import { Micros } from "./time-Ca2RJFko.mjs";
interface Message {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly content: string;
}
interface OutboxOptions {
    readonly destination?: string | null;
    readonly key?: string | null;
    readonly correlationId?: string | null;
    readonly traceParent?: string | null;
    readonly traceState?: string | null;
    readonly sendBefore?: Date | null;
}
interface FrozenMessage {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly destination: string | null;
    readonly key: string | null;
    readonly document: string;
    readonly documentSha256: string;
    readonly correlationId: string | null;
    readonly traceParent: string | null;
    readonly traceState: string | null;
    readonly sendDeadline: Micros | null;
}
declare class InvalidMessageError extends JobsError {
    readonly code = "INVALID_MESSAGE";
    readonly field: string;
    readonly rule: string;
    constructor(field: string, rule: string);
}
interface ContractDifference {
    readonly field: "name" | "version" | "content" | "destination";
    readonly stored?: string | null;
    readonly given?: string | null;
}
declare class MessageContractError extends JobsError {
    readonly code = "MESSAGE_CONTRACT";
    readonly messageId: string;
    readonly box: "inbox" | "outbox";
    readonly differences: readonly ContractDifference[];
    constructor(messageId: string, box: "inbox" | "outbox", differences: readonly ContractDifference[]);
}
declare class MessageRefusedError extends JobsError {
    readonly code = "MESSAGE_REFUSED";
    readonly messageId: string;
    constructor(messageId: string, box: "inbox" | "outbox");
}
interface OutgoingMessage extends Message {
    readonly document: string;
    readonly destination: string | null;
    readonly key: string | null;
    readonly correlationId: string | null;
    readonly traceParent: string | null;
    readonly traceState: string | null;
}
type PublishAnswer = string | undefined | Error;
interface Transport {
    publish(messages: readonly OutgoingMessage[], signal: AbortSignal): Promise<readonly PublishAnswer[] | void>;
    close?(): Promise<void>;
}
export { ContractDifference, FrozenMessage, InvalidMessageError, Message, MessageContractError, MessageRefusedError, OutboxOptions, OutgoingMessage, PublishAnswer, Transport };
