import { DashboardAccess } from "./types-e93dab67.cjs";
import { Dashboard, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-e0719972.mjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
