import type {
  Admin,
  AuditAction,
  AuditEntry,
  BoundedCount,
  Control,
  DeadLetters,
  Health,
  HealthOptions,
  InboxControl,
  JobKey,
  JobPage,
  JobSnapshot,
  OutboxControl,
  PageOptions,
  QueueControl,
} from '../index.ts';
import type { Access } from './access.ts';
import { deadLetterFilter, type ListFilter } from './list-filter.ts';
import { ForbiddenError, NotFoundError } from './refusals.ts';

/** The subset of `Jobs` that the dashboard uses. */
export interface DashboardJobs {
  readonly admin: Admin;
  readonly deadLetters: DeadLetters;
  readonly inbox: InboxControl;
  readonly outbox: OutboxControl;
  readonly queues: QueueControl;
  health(options?: HealthOptions): Promise<Health>;
  scope(scope: string): Control;
}

/**
 * The jobs, as far as a person may see them. Pages and actions have no other way to them, so none can forget whose they
 * are.
 */
export class Reach {
  readonly #jobs: DashboardJobs;
  readonly #access: Access;

  constructor(jobs: DashboardJobs, access: Access) {
    this.#jobs = jobs;
    this.#access = access;
  }

  /**
   * The jobs of one scope.
   *
   * @throws NotFoundError for one that isn't theirs: whether it exists is none of their business
   */
  in(scope: string): Control {
    if (!this.#access.maySee(scope)) {
      throw new NotFoundError();
    }

    return this.#jobs.scope(scope);
  }

  /**
   * What belongs to no scope, and the jobs of all scopes.
   *
   * @throws ForbiddenError for people who see some scopes only
   */
  everywhere(): DashboardJobs {
    if (this.#access.scopes !== 'all') {
      throw new ForbiddenError();
    }

    return this.#jobs;
  }

  /** @param scope null: all scopes */
  list(scope: string | null, filter: ListFilter, page: PageOptions): Promise<JobPage> {
    if (filter.group !== undefined) {
      return this.#from(scope).deadLetters.list(deadLetterFilter(filter), page);
    }

    return scope === null ? this.everywhere().admin.list(filter, page) : this.in(scope).list(filter, page);
  }

  /** Counts up to 10,000. @param scope null: all scopes */
  async count(scope: string | null, filter: ListFilter): Promise<BoundedCount> {
    if (filter.group !== undefined) {
      const how = { limit: maxOfGroup, preview: true };
      const { affected } = await this.#from(scope).deadLetters.resurrect(deadLetterFilter(filter), how);
      return { count: affected, isMore: affected === maxOfGroup };
    }
    if (scope === null) {
      return this.everywhere().admin.count(filter);
    }
    this.in(scope);

    return this.#jobs.admin.count({ ...filter, scope });
  }

  /** What people did to a job, the last thing first. */
  async doneTo({ scope, id }: JobKey): Promise<readonly AuditEntry[]> {
    this.in(scope);
    const { entries } = await this.#jobs.admin.audit({ scope, targets: [id], actions: actionsOnJobs }, { limit: 20 });
    return entries;
  }

  /** The jobs with an id, the newest first, in all scopes that they may see. */
  async find(id: string): Promise<JobSnapshot[]> {
    const found = await this.#jobs.admin.find(id);
    return found.filter(({ scope }) => this.#access.maySee(scope));
  }

  #from(scope: string | null): Pick<Control | DashboardJobs, 'deadLetters'> {
    return scope === null ? this.everywhere() : this.in(scope);
  }
}

/** Recurring jobs and messages may have the same ids. */
export const actionsOnJobs: readonly AuditAction[] = [
  'cancel',
  'retry',
  'resurrect',
  'mark_succeeded',
  'run_now',
  'repair',
];

/** Jobs of a group are counted no further. */
const maxOfGroup = 1000;
