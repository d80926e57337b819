/**
 * The authorization rule of every page. Page and action names are derived from these tables, so one without a rule
 * doesn't compile.
 *
 * `scopes`: open to users who may see only some scopes, and limited to those. `all`: requires access to all scopes,
 * because it shows or changes resources that have no scope.
 */
export const pageRules = {
  overview: 'all',
  jobs: 'scopes',
  job: 'scopes',
  edit: 'scopes',
  bulk: 'scopes',
  failed: 'scopes',
  queues: 'all',
  recurring: 'scopes',
  messages: 'all',
  executors: 'all',
  audit: 'all',
} as const satisfies Readonly<Record<string, Reaches>>;

/** The permission and the scope access that each action requires. */
export const actionRules = {
  retry: { right: 'retry', reaches: 'scopes' },
  'run-now': { right: 'retry', reaches: 'scopes' },
  cancel: { right: 'cancel', reaches: 'scopes' },
  'mark-succeeded': { right: 'markSucceeded', reaches: 'scopes' },
  purge: { right: 'purge', reaches: 'scopes' },
  repair: { right: 'repair', reaches: 'scopes' },
  'bulk-retry': { right: 'retry', reaches: 'scopes' },
  'bulk-cancel': { right: 'cancel', reaches: 'scopes' },
  'bulk-purge': { right: 'purge', reaches: 'scopes' },
  'pause-queue': { right: 'queues', reaches: 'all' },
  'resume-queue': { right: 'queues', reaches: 'all' },
  'limit-queue': { right: 'queues', reaches: 'all' },
  'resend-message': { right: 'messages', reaches: 'all' },
  'discard-message': { right: 'messages', reaches: 'all' },
  'replay-message': { right: 'messages', reaches: 'all' },
  'run-recurring': { right: 'recurring', reaches: 'scopes' },
  'pause-recurring': { right: 'recurring', reaches: 'scopes' },
  'resume-recurring': { right: 'recurring', reaches: 'scopes' },
} as const satisfies Readonly<Record<string, { readonly right: Right; readonly reaches: Reaches }>>;

export type Reaches = 'scopes' | 'all';
export type PageName = keyof typeof pageRules;
export type ActionName = keyof typeof actionRules;

/** The permissions that `may` accepts. */
export const rights = [
  'retry',
  'cancel',
  'repair',
  'markSucceeded',
  'purge',
  'queues',
  'recurring',
  'messages',
] as const;
export type Right = (typeof rights)[number];
