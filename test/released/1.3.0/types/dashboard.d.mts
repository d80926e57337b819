import { DashboardAccess } from "./types-BmCUoIp7.cjs";
import { Dashboard, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-DmMcCg2I.mjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
