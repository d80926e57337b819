import { Dashboard, DashboardAccess, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-D1I113Ow.mjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
