import { DashboardAccess } from "./types-C4v-XIz8.cjs";
import { Dashboard, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-X2WEO-Ea.mjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
