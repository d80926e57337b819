import type { Health, HealthOptions } from '../control/health.ts';
import type { Jobs } from '../jobs.ts';

/** What Terminus wants to know. */
export interface JobsHealthResult {
  readonly status: 'up' | 'down';
  /** What is wrong, without any text of the database's: health endpoints are public. */
  readonly problem?: string;
}

/** A health indicator for `@nestjs/terminus` 11 or later. For a further ORM: `new JobsHealth(auditJobs)`. */
export class JobsHealth {
  readonly #jobs: Pick<Jobs, 'health'>;

  constructor(jobs: Pick<Jobs, 'health'>) {
    this.#jobs = jobs;
  }

  /**
   * `down` if the database doesn't answer or tables or privileges are missing. If something else needs a look, such as a late queue,
   * the result is `up` with the problem: a restart wouldn't help.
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
    return "the database doesn't answer";
  }
  if (schema.status === 'down') {
    return schema.problem?.includes('lacks privileges') ? 'privileges are missing' : 'tables are missing';
  }

  const problems = Object.values(others).flatMap(({ problem }) => problem ?? []);
  return problems.length === 0 ? undefined : problems.join('; ');
}
