import { DashboardAccess } from "./types-e93dab67.cjs";
import { OnModuleInit } from "@nestjs/common";
import { DashboardOptions } from "./index-e0719972.mjs";
interface JobsDashboardOptions extends Partial<Omit<DashboardOptions, "jobs" | "clock">> {
    readonly contextName?: string;
}
export declare abstract class JobsDashboard implements OnModuleInit {
    readonly options: JobsDashboardOptions;
    private readonly jobsModules;
    private jobsDashboard;
    abstract accessOf(request: object): DashboardAccess | null | Promise<DashboardAccess | null>;
    onModuleInit(): void;
    showJobs(request: object, response: object): Promise<void>;
    private makeJobsDashboard;
}
export type { DashboardAccess, JobsDashboardOptions };
