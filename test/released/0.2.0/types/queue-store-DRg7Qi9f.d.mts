interface QueueSettings {
    readonly name: string;
    readonly isPaused: boolean;
    readonly maxRunning: number | null;
    readonly changedBy: string | null;
    readonly updatedAt: Date;
}
interface QueueStore {
    setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void>;
    setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void>;
    queueSettings(): Promise<QueueSettings[]>;
}
export { QueueSettings, QueueStore };
