import { randomUUID } from 'node:crypto';
import type { Reader } from '../../admin/operator/shown/shown-to.ts';
import { listAdvice } from '../../core/input/list-advice.ts';
import { InvalidOptionError } from '../../index.ts';

/** The permissions of a dashboard user. Your application supplies them with each request. */
export interface DashboardAccess {
  /** The user's name, up to 255 characters. It is recorded in the audit log with every change. */
  readonly actor: string;
  /**
   * `'read'` is read-only, `'act'` allows every action but signals and "Run again", and an array allows reading plus
   * the listed actions. `repair` covers editing a job's payload, queue and priority; `retry` also covers
   * "Run now", and `queues` limit keys.
   */
  readonly may: 'read' | 'act' | readonly Permission[];
  /** Whether the user may send signals. No value of `may` grants that, because a signal can be an approval. @default false */
  readonly maySignal?: boolean;
  /** Whether the user may run finished jobs again. No value of `may` grants that, because their effects repeat. @default false */
  readonly mayRunAgain?: boolean;
  /**
   * Whether the user may read what producers and handlers wrote: payloads, results, error messages, logs, subjects and
   * keys. Without it, they see ids, states, times, and the class and code of an error. @default true
   */
  readonly mayReadPayloads?: boolean;
  /** Whether the user may read the content, keys and error text of messages. It requires `scopes: 'all'`. @default false */
  readonly mayReadMessages?: boolean;
  /**
   * The scopes (such as tenants) whose jobs the user can access. Queues, limit keys, executors and messages have no
   * scope, so they require `'all'`.
   */
  readonly scopes: 'all' | readonly string[];
  /** Hidden fields added to every form, such as your application's CSRF token. @default none */
  readonly formFields?: Readonly<Record<string, string>>;
}

/** The validated permissions of one request. Every authorization check goes through this class. */
export class Access implements Reader {
  readonly actor: string;
  readonly scopes: 'all' | readonly string[];
  readonly formFields: ReadonlyArray<readonly [string, string]>;
  /** Identifies the rendered page in its forms, so that the server recognizes a form that is submitted twice. */
  requestId: string = randomUUID();
  readonly redact: Reader['redact'];
  readonly mayReadPayloads: boolean;
  readonly mayReadMessages: boolean;
  readonly #permissions: ReadonlyArray<Permission | OptIn>;

  constructor(
    {
      actor,
      may,
      maySignal,
      mayRunAgain,
      mayReadPayloads = true,
      mayReadMessages = false,
      scopes,
      formFields = {},
    }: DashboardAccess,
    redact: Reader['redact'] = 'secrets',
  ) {
    this.actor = actor;
    this.scopes = scopes;
    this.formFields = Object.entries(formFields);
    this.redact = redact;
    this.mayReadPayloads = mayReadPayloads && redact !== 'all';
    this.mayReadMessages = mayReadMessages && redact !== 'all';
    const granted = may === 'act' ? permissions : may === 'read' ? [] : may;
    this.#permissions = [
      ...granted,
      ...(maySignal ? ['signal' as const] : []),
      ...(mayRunAgain ? ['runAgain' as const] : []),
    ];
  }

  mayOpen(page: PageName): boolean {
    return this.#hasScopeAccess(pageRules[page]) && (page !== 'limits' || this.mayReadPayloads);
  }

  mayDo(action: ActionName): boolean {
    const { permission, scopeAccess } = actionRules[action];
    const mayKnowTarget = !action.endsWith('-key') || this.mayOpen('limits');
    return this.#permissions.includes(permission) && this.#hasScopeAccess(scopeAccess) && mayKnowTarget;
  }

  maySee(scope: string): boolean {
    return this.scopes === 'all' || this.scopes.includes(scope);
  }

  #hasScopeAccess(scopeAccess: ScopeAccess): boolean {
    return scopeAccess === 'scopes' || this.scopes === 'all';
  }
}

/**
 * Validates the `access` argument. Returns null if the user may open nothing.
 *
 * @throws InvalidOptionError if it is malformed, so that a mistake never grants more than intended
 */
export function checkedAccess(access: DashboardAccess | null | undefined, redact: Reader['redact']): Access | null {
  if (access === null || access === undefined) {
    return null;
  }
  if (typeof access !== 'object') {
    throw new InvalidOptionError('access', 'be an object with `actor`, `may` and `scopes`, or null', access);
  }

  const unknown = Object.keys(access).find(field => !fields.includes(field));
  if (unknown !== undefined) {
    throw new InvalidOptionError(`access.${unknown}`, `be one of ${fields.join(', ')}`, undefined);
  }
  checkActor(access.actor);
  checkMay(access.may);
  for (const field of ['maySignal', 'mayRunAgain', 'mayReadPayloads', 'mayReadMessages'] as const) {
    if (access[field] !== undefined && typeof access[field] !== 'boolean') {
      throw new InvalidOptionError(`access.${field}`, 'be true or false', access[field]);
    }
  }
  checkScopes(access.scopes);
  checkFormFields(access.formFields);

  return Array.isArray(access.scopes) && access.scopes.length === 0 ? null : new Access(access, redact);
}

const fields: readonly string[] = [
  'actor',
  'may',
  'scopes',
  'formFields',
  'maySignal',
  'mayRunAgain',
  'mayReadPayloads',
  'mayReadMessages',
] satisfies Array<keyof DashboardAccess>;

function checkActor(actor: unknown): void {
  if (typeof actor !== 'string' || actor.trim() === '' || actor.length > 255) {
    throw new InvalidOptionError('access.actor', 'be a non-blank string of up to 255 characters', actor);
  }
}

function checkMay(may: unknown): void {
  const isPermission = (item: unknown) => permissions.includes(item as Permission);
  if (may !== 'read' && may !== 'act' && !(Array.isArray(may) && may.every(isPermission))) {
    const advice = listAdvice(may, isPermission);
    throw new InvalidOptionError('access.may', `be 'read', 'act' or an array of ${permissions.join(', ')}`, may, {
      advice,
    });
  }
}

function checkScopes(scopes: unknown): void {
  if (scopes !== 'all' && !(Array.isArray(scopes) && scopes.every(scope => typeof scope === 'string'))) {
    const advice = listAdvice(scopes, scope => typeof scope === 'string');
    throw new InvalidOptionError('access.scopes', `be 'all' or an array of scopes`, scopes, { advice });
  }
}

function checkFormFields(formFields: unknown): void {
  const isRecord = typeof formFields === 'object' && formFields !== null && !Array.isArray(formFields);
  if (formFields !== undefined && !(isRecord && Object.values(formFields).every(value => typeof value === 'string'))) {
    throw new InvalidOptionError('access.formFields', 'be an object with string values', formFields);
  }
}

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
  message: 'all',
  'bulk-messages': 'all',
  executors: 'all',
  audit: 'all',
} as const satisfies Readonly<Record<string, ScopeAccess>>;

/** The permission and the scope access that each action requires. */
export const actionRules = {
  retry: { permission: 'retry', scopeAccess: 'scopes' },
  'run-now': { permission: 'retry', scopeAccess: 'scopes' },
  'run-again': { permission: 'runAgain', scopeAccess: 'scopes' },
  cancel: { permission: 'cancel', scopeAccess: 'scopes' },
  'cancel-workflow': { permission: 'cancel', scopeAccess: 'scopes' },
  signal: { permission: 'signal', scopeAccess: 'scopes' },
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
  'discard-dead-letter': { permission: 'messages', scopeAccess: 'all' },
  'replay-all-dead-letters': { permission: 'messages', scopeAccess: 'all' },
  'discard-all-dead-letters': { permission: 'messages', scopeAccess: 'all' },
  'replay-selected-dead-letters': { permission: 'messages', scopeAccess: 'all' },
  'discard-selected-dead-letters': { permission: 'messages', scopeAccess: 'all' },
  'run-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
  'pause-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
  'resume-recurring': { permission: 'recurring', scopeAccess: 'scopes' },
} as const satisfies Readonly<
  Record<string, { readonly permission: Permission | OptIn; readonly scopeAccess: ScopeAccess }>
>;

/** The permissions that have their own field in `DashboardAccess`. */
type OptIn = 'signal' | 'runAgain';
type ScopeAccess = 'scopes' | 'all';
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
