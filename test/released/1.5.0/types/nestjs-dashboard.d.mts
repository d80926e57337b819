import { DashboardAccess } from "./types-DZqkyUjl.cjs";
import { DashboardOptions } from "./index-C_bNKBDb.mjs";
import { OnModuleInit } from "@nestjs/common";
interface JobsDashboardOptions extends Partial<Omit<DashboardOptions, "jobs" | "clock">> {
    readonly contextName?: string;
}
declare abstract class JobsDashboard implements OnModuleInit {
    readonly options: JobsDashboardOptions;
    private readonly jobsModules;
    private jobsDashboard;
    abstract accessOf(request: object): DashboardAccess | null | Promise<DashboardAccess | null>;
    onModuleInit(): void;
    showJobs(request: object, response: object): Promise<void>;
    private makeJobsDashboard;
}
export { type DashboardAccess, JobsDashboard, type JobsDashboardOptions };
