import { DashboardAccess } from "./types-B9XDKulX.cjs";
import { Dashboard, DashboardJobs, DashboardLink, DashboardOptions, Redact, createDashboard } from "./index-TKbBQM_f.cjs";
export { type Dashboard, type DashboardAccess, type DashboardJobs, type DashboardLink, type DashboardOptions, type Redact, createDashboard };
