import type { Health, HealthOptions } from '../admin/monitoring/health.ts';
import type { Jobs } from '../jobs.ts';

/** The result of a health check, in the format of Terminus. */
export interface JobsHealthResult {
  readonly status: 'up' | 'down';
  /** Describes the problem. It never contains database error messages, because health endpoints are public. */
  readonly problem?: string;
}

/**
 * A health indicator for `@nestjs/terminus` 11 or later. The injected one checks the default ORM. For another ORM, pass
 * its `Jobs` to `new JobsHealth()`.
 */
export class JobsHealth {
  readonly #jobs: Pick<Jobs, 'health'>;

  constructor(jobs: Pick<Jobs, 'health'>) {
    this.#jobs = jobs;
  }

  /**
   * Returns `down` if the database is unreachable, or tables or privileges are missing. For other problems, such as a
   * lagging queue, it returns `up` with the problem, because a restart wouldn't help.
   *
   * @throws InvalidOptionError
   */
  async check<Key extends string>(key: Key, options?: HealthOptions): Promise<Record<Key, JobsHealthResult>> {
    const { status, checks } = await this.#jobs.health(options);
    const problem = problemIn(checks);
    const result: JobsHealthResult = { status: status === 'down' ? 'down' : 'up', ...(problem && { problem }) };

    return { [key]: result } as Record<Key, JobsHealthResult>;
  }
}

function problemIn({ storage, schema, ...others }: Health['checks']): string | undefined {
  if (storage.status === 'down') {
    return 'the database is unavailable';
  }
  if (schema.status === 'down') {
    return schema.problem?.includes('lacks privileges') ? 'privileges are missing' : 'tables are missing';
  }

  const problems = [storage, ...Object.values(others)].flatMap(({ problem }) => problem ?? []);
  return problems.length === 0 ? undefined : problems.join('; ');
}
