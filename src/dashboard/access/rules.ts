/**
 * The authorization rule of every page. Page and action names are derived from these tables, so one without a rule
 * doesn't compile.
 *
 * `scopes`: open to users who may see only some scopes (such as tenants), and limited to those. `all`: requires access
 * to all scopes, because it shows or changes resources that have no scope.
 */
export const pageRules = {
  overview: 'all',
  jobs: 'scopes',
  job: 'scopes',
  edit: 'scopes',
  bulk: 'scopes',
  failed: 'scopes',
  queues: 'all',
  limits: 'all',
  recurring: 'scopes',
  messages: 'all',
  executors: 'all',
  audit: 'all',
} as const satisfies Readonly<Record<string, ScopeAccess>>;

/** The permission and the scope access that each action requires. */
export const actionRules = {
  retry: { permission: 'retry', scopeAccess: 'scopes' },
  'run-now': { permission: 'retry', scopeAccess: 'scopes' },
  cancel: { permission: 'cancel', scopeAccess: 'scopes' },
  'mark-succeeded': { permission: 'markSucceeded', scopeAccess: 'scopes' },
  purge: { permission: 'purge', scopeAccess: 'scopes' },
  repair: { permission: 'repair', scopeAccess: 'scopes' },
  'bulk-retry': { permission: 'retry', scopeAccess: 'scopes' },
  'bulk-cancel': { permission: 'cancel', scopeAccess: 'scopes' },
  'bulk-purge': { permission: 'purge', scopeAccess: 'scopes' },
  'pause-queue': { permission: 'queues', scopeAccess: 'all' },
  'resume-queue': { permission: 'queues', scopeAccess: 'all' },
  'limit-queue': { permission: 'queues', scopeAccess: 'all' },
  'pause-key': { permission: 'queues', scopeAccess: 'all' },
  'resume-key': { permission: 'queues', scopeAccess: 'all' },
  'limit-key': { permission: 'queues', scopeAccess: 'all' },
  'clear-key': { permission: 'queues', scopeAccess: 'all' },
  'resend-message': { permission: 'messages', scopeAccess: 'all' },
  'discard-message': { permission: 'messages', scopeAccess: 'all' },
  'replay-message': { permission: 'messages', scopeAccess: 'all' },
  'run-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
  'pause-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
  'resume-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
} as const satisfies Readonly<Record<string, { readonly permission: Permission; readonly scopeAccess: ScopeAccess }>>;

export type ScopeAccess = 'scopes' | 'all';
export type PageName = keyof typeof pageRules;
export type ActionName = keyof typeof actionRules;

/** The permissions that an application can grant to a user in `DashboardAccess.may`. */
export const permissions = [
  'retry',
  'cancel',
  'repair',
  'markSucceeded',
  'purge',
  'queues',
  'recurring',
  'messages',
] as const;
export type Permission = (typeof permissions)[number];
