export { createDashboard, type Dashboard } from './create-dashboard.ts';
export type { DashboardAccess } from './access/access.ts';
export type { DashboardLink, DashboardOptions, Redact } from './options.ts';
export type { DashboardJobs } from './access/authorized-jobs.ts';
