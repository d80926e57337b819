import { AnyMessageDefinition, BatchConsumed, BatchingOptions, Consumed, Duration, Message, MessageDefinition, TraceContext, TypedMessage, Unit } from "./types-7bU_OyIX.cjs";
import { EntityManager } from "@mikro-orm/core";
declare function messageHandler<Output, Em extends EntityManager = EntityManager>(definition: MessageDefinition<never, Output>, run: (unit: Unit<Em>, message: TypedMessage<Output>) => Promise<void> | void): MessageHandler<Em>;
declare function messageBatchHandler<Output, Em extends EntityManager = EntityManager>(definition: MessageDefinition<never, Output>, options: BatchingOptions<TypedMessage<Output>>, run: BatchCallback<Em, TypedMessage<Output>>): MessageHandler<Em>;
declare function messageBatchHandler<Em extends EntityManager = EntityManager>(options: BatchingOptions<Message>, run: BatchCallback<Em, Message>): MessageCallback<Em>;
declare function routeMessages<Em extends EntityManager = EntityManager>(handlers: ReadonlyArray<MessageHandler<Em>>, options?: RouteOptions<Em>): MessageCallback<Em>;
interface MessageHandler<Em = EntityManager> extends MessageCallback<Em> {
    readonly definition: AnyMessageDefinition;
}
type MessageCallback<Em> = (unit: Unit<Em>, message?: Message) => Promise<void>;
type BatchCallback<Em, M> = (unit: Unit<Em>, messages: M[]) => Promise<void> | void;
interface RouteOptions<Em> {
    readonly otherwise?: (unit: Unit<Em>, message: Message) => Promise<void> | void;
}
interface ConsumeBatchOptions<M extends Message = Message> extends BatchingOptions<M> {
    readonly key?: (message: M, index: number) => string | null;
    readonly signal?: AbortSignal;
    readonly trace?: (message: M, index: number) => Partial<TraceContext> | null | undefined;
}
interface ExecuteOptions {
    readonly signal?: AbortSignal;
}
interface ConsumeOptions extends ExecuteOptions {
    readonly trace?: Partial<TraceContext> | null;
}
interface PruneOptions {
    readonly olderThan: Duration;
    readonly consumers?: readonly string[];
}
declare class UnitOfWork<Em extends EntityManager> {
    #private;
    execute<T>(work: (unit: Unit<Em>) => Promise<T>, options?: ExecuteOptions): Promise<T>;
    consume(message: Message, consumer: string, work: (unit: Unit<Em>) => Promise<void>, options?: ConsumeOptions): Promise<Consumed>;
    consumeBatch<M extends Message>(messages: ReadonlyArray<M | null>, consumer: string, work: BatchCallback<Em, M>, options?: ConsumeBatchOptions<M>): Promise<BatchConsumed[]>;
    consumeBatch<M extends Message>(messages: ReadonlyArray<M | null>, consumer: string, handler: MessageCallback<Em>, options?: Omit<ConsumeBatchOptions<M>, keyof BatchingOptions<M>>): Promise<BatchConsumed[]>;
    prune(options: PruneOptions): Promise<number>;
}
export { ConsumeBatchOptions, ConsumeOptions, ExecuteOptions, MessageHandler, PruneOptions, UnitOfWork, messageBatchHandler, messageHandler, routeMessages };
