import { EntityManager } from "@mikro-orm/core";
import { AnyMessageDefinition, BatchConsumed, BatchingOptions, Consumed, Duration, Message, MessageDefinition, TraceContext, TypedMessage, Unit } from "./types-e93dab67.cjs";
export declare function messageHandler<Output, Em extends EntityManager = EntityManager>(definition: MessageDefinition<never, Output>, run: (unit: Unit<Em>, message: TypedMessage<Output>) => Promise<void> | void): MessageHandler<Em>;
export declare function messageBatchHandler<Output, Em extends EntityManager = EntityManager>(definition: MessageDefinition<never, Output>, options: BatchingOptions<TypedMessage<Output>>, run: BatchCallback<Em, TypedMessage<Output>>): MessageHandler<Em>;
export declare function messageBatchHandler<Em extends EntityManager = EntityManager>(options: BatchingOptions<Message>, run: BatchCallback<Em, Message>): MessageCallback<Em>;
export declare function routeMessages<Em extends EntityManager = EntityManager>(handlers: ReadonlyArray<MessageHandler<Em>>, options?: RouteOptions<Em>): MessageCallback<Em>;
export interface MessageHandler<Em = EntityManager> extends MessageCallback<Em> {
    readonly definition: AnyMessageDefinition;
}
type MessageCallback<Em> = (unit: Unit<Em>, message?: Message) => Promise<void>;
type BatchCallback<Em, M> = (unit: Unit<Em>, messages: M[]) => Promise<void> | void;
interface RouteOptions<Em> {
    readonly otherwise?: (unit: Unit<Em>, message: Message) => Promise<void> | void;
}
export interface ConsumeBatchOptions<M extends Message = Message> extends BatchingOptions<M> {
    readonly key?: (message: M, index: number) => string | null;
    readonly signal?: AbortSignal;
    readonly trace?: (message: M, index: number) => Partial<TraceContext> | null | undefined;
}
export interface ExecuteOptions {
    readonly signal?: AbortSignal;
}
export interface ConsumeOptions extends ExecuteOptions {
    readonly trace?: Partial<TraceContext> | null;
}
export interface PruneOptions {
    readonly olderThan: Duration;
    readonly consumers?: readonly string[];
}
export declare class UnitOfWork<Em extends EntityManager> {
    #private;
    execute<T>(work: (unit: Unit<Em>) => Promise<T>, options?: ExecuteOptions): Promise<T>;
    consume(message: Message, consumer: string, work: (unit: Unit<Em>) => Promise<void>, options?: ConsumeOptions): Promise<Consumed>;
    consumeBatch<M extends Message>(messages: ReadonlyArray<M | null>, consumer: string, work: BatchCallback<Em, M>, options?: ConsumeBatchOptions<M>): Promise<BatchConsumed[]>;
    consumeBatch<M extends Message>(messages: ReadonlyArray<M | null>, consumer: string, handler: MessageCallback<Em>, options?: Omit<ConsumeBatchOptions<M>, keyof BatchingOptions<M>>): Promise<BatchConsumed[]>;
    prune(options: PruneOptions): Promise<number>;
}
export {};
