import { AnyDefinition, Clock } from "./definition-D7VyFLOu.mjs";
import { JobDetails } from "./job-queries-BAjDKnfV.mjs";
import { Admin, Control, DeadLetters, Health, HealthOptions, QueueControl } from "./audit-note-DLeMzN_D.mjs";
import { Logger } from "./handler-Ha_QvaIY.mjs";
import { InboxControl, OutboxControl } from "./index-fNk78C_z.mjs";
import { IncomingMessage, ServerResponse } from "node:http";
declare const rights: readonly [
    "retry",
    "cancel",
    "repair",
    "markSucceeded",
    "purge",
    "queues",
    "recurring",
    "messages"
];
type Right = (typeof rights)[number];
interface DashboardAccess {
    readonly actor: string;
    readonly may: "read" | "act" | readonly Right[];
    readonly scopes: "all" | readonly string[];
    readonly formFields?: Readonly<Record<string, string>>;
}
interface DashboardJobs {
    readonly admin: Admin;
    readonly deadLetters: DeadLetters;
    readonly inbox: InboxControl;
    readonly outbox: OutboxControl;
    readonly queues: QueueControl;
    health(options?: HealthOptions): Promise<Health>;
    scope(scope: string): Control;
}
interface DashboardOptions {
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
interface DashboardLink {
    readonly label: string;
    readonly href: string;
}
type Redact = (path: string, value: unknown, job: JobDetails) => boolean;
interface Dashboard {
    fetch(request: Request, access: DashboardAccess | null): Promise<Response>;
    node(request: IncomingMessage, response: ServerResponse, access: DashboardAccess | null): Promise<void>;
}
declare function createDashboard(options: DashboardOptions): Dashboard;
export { Dashboard, DashboardAccess, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard };
