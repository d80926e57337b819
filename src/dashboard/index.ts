export { createDashboard, type Dashboard } from './create-dashboard.ts';
export type { DashboardAccess } from './access/access.ts';
export type { DashboardLink, DashboardOptions } from './options.ts';
export type { Redact } from '../core/redaction/options.ts';
export type { DashboardJobs } from '../admin/operator/dashboard-jobs.ts';
