import { timeLimited } from '../../core/internal-api/keys.ts';
import type {
  AuditAction,
  AuditEntry,
  BoundedCount,
  Control,
  JobDetails,
  JobKey,
  JobPage,
  JobSnapshot,
  PageOptions,
  StateCounts,
} from '../../index.ts';
import type { DashboardJobs } from '../../admin/operator/dashboard-jobs.ts';
import type { Access } from './access.ts';
import { deadLetterFilter, type ListFilter } from '../../admin/operator/queries/list-filter.ts';
import { stateCountsIn } from '../../admin/operator/queries/state-counts.ts';
import { ForbiddenError, NotFoundError } from '../http/http-errors.ts';

/**
 * The jobs API, restricted to the scopes (such as tenants) that a user may see. Pages and actions access jobs only
 * through this class, so none can forget the scope check.
 */
export class AuthorizedJobs {
  readonly #jobs: DashboardJobs;
  readonly #access: Access;

  constructor(jobs: DashboardJobs, access: Access) {
    this.#jobs = jobs;
    this.#access = access;
  }

  /**
   * The API for the jobs of one scope.
   *
   * @throws NotFoundError if the user may not see the scope, so that the response doesn't reveal whether it exists
   */
  in(scope: string): Control {
    if (!this.#access.maySee(scope)) {
      throw new NotFoundError();
    }

    return this.#jobs.scope(scope);
  }

  /**
   * The unrestricted API: the jobs of all scopes, and resources that have no scope.
   *
   * @throws ForbiddenError if the user may see only some scopes
   */
  allScopes(): DashboardJobs {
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

    return scope === null ? this.allScopes().admin.list(filter, page) : this.in(scope).list(filter, page);
  }

  /**
   * Counts the matching jobs, up to 10,000, or up to `maxGroupCount` with a `group` filter.
   *
   * @param scope null: all scopes
   */
  async count(scope: string | null, filter: ListFilter): Promise<BoundedCount> {
    if (filter.group !== undefined) {
      const options = { limit: maxGroupCount, preview: true, [timeLimited]: true };
      const { affected } = await this.#from(scope).deadLetters.resurrect(deadLetterFilter(filter), options);
      return { count: affected, isMore: affected === maxGroupCount };
    }
    if (scope === null) {
      return this.allScopes().admin.count(filter);
    }
    this.in(scope);

    return this.#jobs.admin.count({ ...filter, scope });
  }

  /** The number of jobs in each state, within the filter's queues and names. @param scope null: all scopes */
  async countByState(scope: string | null, { queues, names }: ListFilter, now: Date): Promise<StateCounts> {
    if (scope === null) {
      return stateCountsIn(this.allScopes().admin, { queues, names }, now);
    }
    this.in(scope);

    return stateCountsIn(this.#jobs.admin, { scope, queues, names }, now);
  }

  /** Reads a page's jobs with their payloads in one statement. */
  detailsOfAll(keys: readonly JobKey[]): Promise<JobDetails[]> {
    return this.#jobs.admin.detailsOfAll(keys.filter(({ scope }) => this.#access.maySee(scope)));
  }

  /** The audit entries of a job, newest first. */
  async auditOf({ scope, id }: JobKey): Promise<readonly AuditEntry[]> {
    this.in(scope);
    const { entries } = await this.#jobs.admin.audit({ scope, targets: [id], actions: jobAuditActions }, { limit: 20 });
    return entries;
  }

  /** Finds the jobs with this id in all scopes that the user may see, newest first. */
  async find(id: string): Promise<JobSnapshot[]> {
    const found = await this.#jobs.admin.find(id);
    return found.filter(({ scope }) => this.#access.maySee(scope));
  }

  #from(scope: string | null): Pick<Control | DashboardJobs, 'deadLetters'> {
    return scope === null ? this.allScopes() : this.in(scope);
  }
}

/** The audit actions that target a job. Needed as a filter, because recurring jobs and messages may share its id. */
export const jobAuditActions: readonly AuditAction[] = [
  'cancel',
  'retry',
  'resurrect',
  'mark_succeeded',
  'run_now',
  'run_again',
  'repair',
  'signal',
];

/** The limit for counting the jobs of a dead-letter group (failed jobs with the same kind of error). */
const maxGroupCount = 1000;
