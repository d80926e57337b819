import { jobEntities } from '../../../src/index.ts';
import { count, type Em } from './app/ledger.ts';
import type { Fleet } from './fleet.ts';

/** The rows of each of the library's tables, and `heapMiB`. */
export type Sample = Readonly<Record<string, number>>;

/** Measures sizes, and counts the attempts that killed processes left `running` in the database. */
export class Monitor {
  readonly samples: Sample[] = [];
  readonly #em: Em;
  readonly #fleet: Fleet;
  readonly #interrupted = new Map<string, number>();

  constructor(em: Em, fleet: Fleet) {
    this.#em = em;
    this.#fleet = fleet;
  }

  get interruptions(): { interruptingKills: number; interruptedAttempts: number } {
    const counts = [...this.#interrupted.values()];
    return { interruptingKills: counts.length, interruptedAttempts: counts.reduce((sum, each) => sum + each, 0) };
  }

  /** Must be called more than once per lease, because recovery removes the evidence. */
  async sample(): Promise<Sample> {
    const killed = new Set(this.#fleet.killedExecutors);
    const running = await this.#em.execute<Array<{ id: string; total: number | string }>>(
      `select executor_id as id, count(*) as total from durable_job where state = 'running' group by executor_id`,
    );
    for (const { id, total } of running) {
      if (killed.has(id) && !this.#interrupted.has(id)) this.#interrupted.set(id, Number(total));
    }

    const sample: Record<string, number> = { heapMiB: this.#fleet.heapMiB };
    for (const { meta } of jobEntities) sample[meta.tableName] = await count(this.#em, meta.tableName);
    this.samples.push(sample);

    return sample;
  }
}
