import { AnyDefinition, AttemptRef, ClaimRequest, Clock, Duration, ExecutorRegistration, JobDefinition, JobStore, Progress, ProgressReport, Settlement, Submission, SubmissionOptions } from "./definition-D7VyFLOu.mjs";
import { JobKey, Micros } from "./time-Ca2RJFko.mjs";
import { Firing, IdempotencyStore, RecurringStore, RecurringUpsert } from "./recurring-store-Dv544Ra-.mjs";
import { JobQueries } from "./job-queries-BAjDKnfV.mjs";
import { QueueStore } from "./queue-store-DRg7Qi9f.mjs";
declare class ManualClock implements Clock {
    #private;
    constructor(start?: Date);
    now(): Micros;
    date(): Date;
    advance(ms: number): void;
    set(now: Micros): void;
}
interface Harness {
    readonly name: string;
    readonly abilities: readonly Ability[];
    create(): Promise<Subject>;
}
declare const abilities: readonly [
    "severalHandles",
    "deleteAttempt",
    "deleteJob",
    "wakeUp"
];
type Ability = (typeof abilities)[number] | "keep";
interface Handle {
    readonly store: JobStore & JobQueries;
    readonly queues: QueueStore;
    readonly recurring: RecurringStore;
    readonly idempotency: IdempotencyStore;
}
interface Subject extends Handle {
    readonly clock: ManualClock;
    open?(clock?: Clock): Promise<Handle>;
    readonly faults?: {
        deleteAttempt?(attempt: AttemptRef): Promise<void>;
        deleteJob?(key: JobKey): Promise<void>;
    };
    close(): Promise<void>;
}
interface Fact {
    readonly title: string;
    readonly needs: readonly Ability[];
    readonly run: (harness: Harness) => Promise<void>;
}
interface FactGroup {
    readonly subject: string;
    readonly facts: readonly Fact[];
}
interface FactContext extends Handle {
    readonly clock: ManualClock;
    open(clock?: Clock): Promise<Handle>;
    handles(count: number): Promise<Handle[]>;
    deleteAttempt(attempt: AttemptRef): Promise<void>;
    deleteJob(key: JobKey): Promise<void>;
}
type Examine = (on: FactContext) => Promise<void>;
declare function fact(title: string, examine: Examine): Fact;
declare function fact(title: string, requirements: {
    readonly needs: readonly Ability[];
}, examine: Examine): Fact;
declare function group(subject: string, facts: ReadonlyArray<Fact | readonly Fact[]>): FactGroup;
declare const factGroups: readonly FactGroup[];
declare const facts: readonly Fact[];
interface BoundFact {
    readonly title: string;
    readonly leftOut: string | null;
    readonly run: () => Promise<void>;
}
interface FactsOptions {
    readonly timeLimit?: Duration;
}
declare function factsOn(harness: Harness, facts?: readonly Fact[], { timeLimit }?: FactsOptions): BoundFact[];
interface FactResult {
    readonly title: string;
    readonly outcome: "holds" | "fails" | "left out";
    readonly why: unknown;
}
interface RunOptions extends FactsOptions {
    readonly only?: string | RegExp;
}
declare function runFacts(harness: Harness, { only, ...options }?: RunOptions): Promise<FactResult[]>;
declare function report({ name }: Harness, results: readonly FactResult[]): string;
declare const sendMail: JobDefinition<unknown, unknown, "mail.send">;
declare const buildReport: JobDefinition<unknown, unknown, "report.build">;
declare const theExecutor = "executor-1";
type SubmissionGiven = SubmissionOptions & {
    readonly definition?: AnyDefinition;
    readonly payload?: unknown;
    readonly json?: string;
    readonly id?: string;
    readonly notBefore?: Date;
};
declare function aSubmission(given?: SubmissionGiven): Submission;
declare function someSubmissions(count: number, given?: Omit<SubmissionGiven, "id">): Submission[];
declare function aClaim(request?: Partial<ClaimRequest>): ClaimRequest;
declare function anExecutor(registration?: Partial<ExecutorRegistration>): ExecutorRegistration;
declare function aReport(attempt: AttemptRef, value: number, message?: string | null): ProgressReport;
interface SettlementGiven {
    readonly progress?: Progress | null;
}
declare function succeeded(attempt: AttemptRef, { progress, resultRef }?: SettlementGiven & {
    readonly resultRef?: string | null;
}): Settlement;
type EndGiven = SettlementGiven & Partial<Pick<Settlement & {
    outcome: "failed";
}, "failureReason" | "error">>;
declare function failed(attempt: AttemptRef, given?: EndGiven): Settlement;
declare function interrupted(attempt: AttemptRef, given?: EndGiven): Settlement;
declare function rescheduled(attempt: AttemptRef, nextRunAt: Micros, given?: EndGiven): Settlement;
declare function snoozed(attempt: AttemptRef, nextRunAt: Micros, { progress }?: SettlementGiven): Settlement;
type RecurringGiven = Partial<Omit<RecurringUpsert, "template">> & {
    readonly job?: SubmissionGiven;
};
declare function aRecurringJob(nextFireAt: Micros | null, given?: RecurringGiven): RecurringUpsert;
declare function aFiring(job: JobKey, occurrence: Micros): Firing;
declare function keyOf({ scope, id }: JobKey): JobKey;
declare function refOf({ scope, id, attempt, token }: AttemptRef): AttemptRef;
export { type Ability, type BoundFact, type Fact, type FactContext, type FactGroup, type FactResult, type FactsOptions, type Handle, type Harness, ManualClock, type RecurringGiven, type RunOptions, type Subject, type SubmissionGiven, aClaim, aFiring, aRecurringJob, aReport, aSubmission, abilities, anExecutor, buildReport, fact, factGroups, facts, factsOn, failed, group, interrupted, keyOf, refOf, report, rescheduled, runFacts, sendMail, snoozed, someSubmissions, succeeded, theExecutor };
