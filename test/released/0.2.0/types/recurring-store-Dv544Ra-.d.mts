import { AttemptRef, DoneBy, JobSnapshot, JobState, Submission } from "./definition-D7VyFLOu.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
interface IdempotencyStore {
    claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer>;
    completeKey(attempt: AttemptRef, key: string, value: string | null, expiresAt: Micros): Promise<"completed" | "lost">;
    releaseKey(attempt: AttemptRef, key: string): Promise<void>;
    pruneKeys(limit: number): Promise<number>;
}
type ClaimKeyAnswer = {
    readonly answer: "claimed" | "in_progress" | "lost";
} | {
    readonly answer: "completed";
    readonly value: string | null;
};
type Missed = "one" | "none" | {
    readonly upTo: number;
};
type Overlap = "queue" | "skip";
type JobTemplate = Pick<Submission, "scope" | "name" | "version" | "payload" | "queue" | "priority" | "maxAttempts" | "onInterrupt" | "timeoutMs" | "retryPolicy" | "lifetimeMs" | "metadata">;
interface RecurringJob extends JobKey {
    readonly cron: string;
    readonly timeZone: string;
    readonly template: JobTemplate;
    readonly missed: Missed;
    readonly overlap: Overlap;
    readonly nextFireAt: Micros | null;
    readonly lastFireAt: Micros | null;
    readonly isPaused: boolean;
    readonly lastState: JobState | null;
    readonly lastJobId?: string | null;
    readonly unreadable?: string;
}
type RecurringUpsert = Omit<RecurringJob, "lastFireAt" | "isPaused" | "lastState" | "lastJobId" | "unreadable">;
interface Firing {
    readonly key: JobKey;
    readonly expected: Micros;
    readonly next: Micros | null;
    readonly occurrences: readonly Micros[];
}
interface FireAnswer {
    readonly won: boolean;
    readonly created: number;
}
interface Resumption extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly next: Micros | null;
}
interface PutBack extends Pick<RecurringJob, "cron" | "timeZone"> {
    readonly after: Micros;
    readonly next: Micros;
}
interface RecurringStore {
    upsertRecurring(job: RecurringUpsert): Promise<void>;
    replaceRecurring(scope: string, jobs: readonly RecurringUpsert[]): Promise<string[]>;
    getRecurring(key: JobKey): Promise<RecurringJob | null>;
    listRecurring(scope: string): Promise<RecurringJob[]>;
    pageOfRecurring?(after: JobKey | null, limit: number): Promise<RecurringJob[]>;
    removeRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    pauseRecurring(key: JobKey, by?: DoneBy): Promise<boolean>;
    resumeRecurring(key: JobKey, resumption: Resumption, by?: DoneBy): Promise<boolean>;
    dueRecurring(limit: number): Promise<{
        readonly due: RecurringJob[];
        readonly nextFireAt: Micros | null;
    }>;
    fire(firing: Firing): Promise<FireAnswer>;
    fireAll?(firings: readonly Firing[]): Promise<FireAnswer[]>;
    farthest?(): Promise<Array<Pick<RecurringJob, "cron" | "timeZone"> & {
        readonly nextFireAt: Micros;
    }>>;
    putBack?(schedule: PutBack): Promise<number>;
    runRecurringNow(key: JobKey, by?: DoneBy): Promise<JobSnapshot | null>;
}
export { ClaimKeyAnswer, FireAnswer, Firing, IdempotencyStore, JobTemplate, Missed, Overlap, PutBack, RecurringJob, RecurringStore, RecurringUpsert, Resumption };
