import { Admin, AnyDefinition, Clock, Control, DashboardAccess, DeadLetters, Health, HealthOptions, InboxControl, InboxGrouping, JobDetails, KeptDeadLetters, LimitControl, Logger, OutboxControl, QueueControl } from "./types-e93dab67.cjs";
import { IncomingMessage, ServerResponse } from "node:http";
import "./index-f193bd8b.cjs";
type NodeRequest = (IncomingMessage & {
    readonly body?: unknown;
}) | {
    readonly raw: IncomingMessage;
    readonly body?: unknown;
};
type NodeResponse = ServerResponse | FastifyReply;
interface FastifyReply {
    readonly raw: ServerResponse;
    code(status: number): unknown;
    header(name: string, value: string): unknown;
    send(payload?: unknown): unknown;
}
export type Redact = (path: string, value: unknown, job: JobDetails) => boolean;
export interface DashboardJobs {
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly inbox: InboxControl & Partial<KeptDeadLetters & InboxGrouping>;
    readonly limits?: LimitControl;
    readonly outbox: OutboxControl;
    readonly queues: QueueControl;
    health(options?: HealthOptions): Promise<Health>;
    scope(scope: string): Control;
}
export interface DashboardOptions {
    readonly jobs: DashboardJobs;
    readonly definitions?: readonly AnyDefinition[];
    readonly title?: string;
    readonly links?: (job: JobDetails) => readonly DashboardLink[];
    readonly redact?: "secrets" | "all" | "none" | Redact;
    readonly origins?: readonly string[];
    readonly maxLag?: HealthOptions["maxLag"];
    readonly clock?: Clock;
    readonly logger?: Logger;
}
export interface DashboardLink {
    readonly label: string;
    readonly href: string;
}
export interface Dashboard {
    fetch(request: Request, access: DashboardAccess | null): Promise<Response>;
    node(request: NodeRequest, response: NodeResponse, access: DashboardAccess | null): Promise<void>;
}
export declare function createDashboard(options: DashboardOptions): Dashboard;
export {};
