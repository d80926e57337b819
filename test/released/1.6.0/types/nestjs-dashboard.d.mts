import { DashboardAccess } from "./types-7bU_OyIX.cjs";
import { DashboardOptions } from "./index-KjwFf04d.mjs";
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
