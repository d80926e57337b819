import { DashboardAccess } from "./types-myHCOBmZ.cjs";
import { Dashboard, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-DV1OPEa0.mjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
