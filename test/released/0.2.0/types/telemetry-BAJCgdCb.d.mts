import { FailureReason, JobState, SettlementOutcome, Submission, TraceContext } from "./definition-D7VyFLOu.mjs";
import { JobsError } from "./errors-CaYAPlQt.mjs";
import { HandlerResult, RunningJob } from "./handler-Ha_QvaIY.mjs";
import { Backlog } from "./job-queries-BAjDKnfV.mjs";
import { JobKey } from "./time-Ca2RJFko.mjs";
import { Message, OutgoingMessage } from "./transport-CefghRob.mjs";
declare const outboxStates: readonly [
    "pending",
    "sending",
    "sent",
    "review"
];
type OutboxState = (typeof outboxStates)[number];
declare const stopCodes: readonly [
    "refused",
    "failures_exhausted",
    "too_late",
    "damaged",
    "discarded"
];
type StopCode = (typeof stopCodes)[number];
interface EventJob extends JobKey {
    readonly name: string;
    readonly version: string;
    readonly queue: string;
}
interface EventAttempt extends EventJob {
    readonly attempt: number;
}
interface EventMessage {
    readonly id: string;
    readonly name: string;
    readonly version: string;
    readonly destination: string | null;
}
interface EventFields {
    readonly job_staged: EventJob & {
        readonly state: JobState;
    };
    readonly cancel_requested: JobKey & {
        readonly answer: "cancelled" | "requested";
        readonly reason: string | null;
        readonly actor: string | null;
    };
    readonly job_retried: JobKey & {
        readonly state: "queued" | "awaiting";
        readonly actor: string | null;
    };
    readonly job_resurrected: JobKey & {
        readonly state: "queued" | "awaiting";
        readonly repaired: boolean;
        readonly actor: string | null;
    };
    readonly children_left_cancelled: JobKey & {
        readonly children: number;
    };
    readonly job_marked_succeeded: JobKey & {
        readonly resultRef: string | null;
        readonly actor: string | null;
    };
    readonly job_resolved: EventJob & {
        readonly state: "queued" | "cancelled";
    };
    readonly attempt_started: EventAttempt & {
        readonly executorId: string;
        readonly waitMs: number;
    };
    readonly attempt_progressed: EventAttempt & {
        readonly progress: number;
        readonly message: string | null;
    };
    readonly attempt_settled: EventAttempt & {
        readonly outcome: SettlementOutcome;
        readonly state: JobState;
        readonly failureReason: FailureReason | null;
        readonly error: string | null;
        readonly nextRunAt: Date | null;
        readonly trace?: TraceContext | null;
        readonly waitMs: number;
        readonly runMs: number;
    };
    readonly attempt_lost: EventAttempt;
    readonly attempt_missing: EventAttempt;
    readonly attempt_released: EventAttempt;
    readonly attempt_recovered: EventAttempt & {
        readonly state: "queued" | "interrupted" | "cancelled";
        readonly failureReason: FailureReason;
    };
    readonly jobs_purged: {
        readonly scope: string;
        readonly actor: string | null;
        readonly purged: number;
    };
    readonly dead_letters_purged: {
        readonly actor: string | null;
        readonly purged: number;
    };
    readonly messages_sent: {
        readonly destination: string | null;
        readonly count: number;
        readonly longestWaitMs: number;
    };
    readonly message_failed: EventMessage & {
        readonly failures: number;
        readonly nextSendAt: Date;
        readonly error: string;
    };
    readonly message_stopped: EventMessage & {
        readonly stopCode: StopCode;
        readonly error: string | null;
    };
    readonly message_replayed: {
        readonly messageId: string;
        readonly consumer: string;
        readonly actor: string | null;
        readonly answer: "resent" | "waits_for_delivery";
    };
    readonly messages_resent: {
        readonly actor: string | null;
        readonly resent: number;
    };
    readonly messages_discarded: {
        readonly actor: string | null;
        readonly discarded: number;
    };
    readonly recurring_fired: JobKey & {
        readonly created: number;
        readonly skipped: number;
    };
    readonly schedule_broken: JobKey & {
        readonly error: unknown;
    };
    readonly executor_started: {
        readonly executorId: string;
        readonly name: string;
        readonly recovered: number;
        readonly connections: number | null;
        readonly concurrency?: number;
    };
    readonly executor_stopped: {
        readonly executorId: string;
        readonly recovered: number;
        readonly unsettled: number;
    };
    readonly lease_lost: {
        readonly executorId: string;
    };
    readonly executors_lapsed: {
        readonly lapsed: readonly string[];
    };
    readonly loop_failed: {
        readonly loop: ExecutorLoop;
        readonly error: unknown;
    };
    readonly loop_recovered: {
        readonly loop: ExecutorLoop;
    };
}
type ExecutorLoop = "claim" | "renew" | "progress" | "status" | "recover_lapsed" | "resolve" | "prune" | "prune_keys" | "fire" | (string & {});
type EventName = keyof EventFields;
type JobsEvent<Name extends EventName = EventName> = {
    [E in Name]: {
        readonly event: E;
    } & EventFields[E];
}[Name];
type JobsListener = (event: JobsEvent) => void | Promise<void>;
interface JobsEvents {
    subscribe(listener: JobsListener): () => void;
}
type MiddlewareJob<Em> = Omit<RunningJob<unknown, Em>, "progress" | "transactional" | "once">;
type JobMiddleware<Em> = {
    call(job: MiddlewareJob<Em>, next: () => Promise<HandlerResult>): Promise<HandlerResult>;
}["call"];
declare class MiddlewareError extends JobsError {
    readonly code = "MIDDLEWARE";
}
type Telemetry = (jobs: MeasuredJobs) => JobsTelemetry;
interface MeasuredJobs {
    isRelaying(): boolean;
    backlog(): Promise<readonly Backlog[]>;
    messageLagMs(): Promise<number>;
}
interface ReceivedMessage {
    readonly message: Message;
    readonly consumer: string;
    readonly trace: TraceContext | null;
}
interface JobsTelemetry {
    send<T>(operation: "stage" | "submit", submissions: readonly Submission[], next: () => Promise<T>): Promise<T>;
    trace(): TraceContext | undefined;
    readonly handle: JobMiddleware<unknown>;
    publish<T>(messages: readonly OutgoingMessage[], next: () => Promise<T>): Promise<T>;
    receive<T extends {
        readonly outcome: string;
    }>(received: ReceivedMessage, next: () => Promise<T>): Promise<T>;
    listen(event: JobsEvent): void;
    detached<T>(work: () => T): T;
}
export { EventAttempt, EventFields, EventJob, EventMessage, EventName, ExecutorLoop, JobMiddleware, JobsEvent, JobsEvents, JobsListener, JobsTelemetry, MeasuredJobs, MiddlewareError, MiddlewareJob, OutboxState, ReceivedMessage, StopCode, Telemetry, outboxStates, stopCodes };
