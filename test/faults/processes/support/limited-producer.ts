import type { Driver } from '../../../support/orm.ts';
import { apiJobs, posting, report, tenantJobs, type Payload } from './limited-jobs.ts';
import type { Host } from './several.ts';

const keys = ['tenant:a', 'tenant:b', 'tenant:c', 'tenant:vip', 'api:a', 'api:b', 'ledger:a', 'ledger:b', 'none'];
const backlogPerKey = 6;

/** A job's id is its key, its position in the order of staging, and its queue. */
export function parseId(id: string): { key: string; position: number; queue: string } {
  const [key, position, queue] = id.split('/') as [string, string, string];
  return { key, position: Number(position), queue };
}

/** Keeps a small backlog for each key, so that every key is contended at all times and the rest drains quickly. */
export class LimitedProducer {
  readonly ids: string[] = [];
  readonly #hosts: readonly Host[];
  readonly #random: () => number;

  constructor(hosts: readonly Host[], random: () => number) {
    this.#hosts = hosts;
    this.#random = random;
  }

  async prepare(): Promise<void> {
    const em = this.#hosts[0]!.orm.em.fork();
    await em.execute('create table last_position (position integer not null)');
    await em.execute('insert into last_position values (0)');
  }

  /** Every host stages jobs for each key that runs short. */
  async topUp(driver: Driver): Promise<void> {
    const unfinished = await this.#hosts[0]!.orm.em.fork().execute<Array<{ id: string }>>(
      `select id from durable_job where state <> 'succeeded'`,
    );
    const isShort = (key: string) => unfinished.filter(({ id }) => parseId(id).key === key).length < backlogPerKey;
    const batch = keys.filter(isShort).flatMap(key => [key, key, key]);
    if (batch.length === 0) return;

    // On SQLite, the second transaction would block the event loop that the first one needs.
    if (driver === 'sqlite') for (const host of this.#hosts) await this.#stage(host, batch);
    else await Promise.all(this.#hosts.map(host => this.#stage(host, batch)));
  }

  /** Concurrent transactions write the same row first, so their positions are in commit order. */
  async #stage({ orm, jobs }: Host, batch: readonly string[]): Promise<void> {
    await orm.em.fork().transactional(async em => {
      await em.execute('update last_position set position = position + ?', [batch.length]);
      const [last] = await em.execute<Array<{ position: number }>>('select position from last_position');
      const submissions = batch.map((key, index) => this.#create(key, last!.position - batch.length + index));

      await jobs.stage(em, submissions);
      this.ids.push(...submissions.map(({ id }) => id));
    });
  }

  #create(key: string, position: number) {
    const pick = <T>(choices: readonly T[]) => choices[Math.floor(this.#random() * choices.length)]!;
    const { queue, definition } = pick(
      { tenant: tenantJobs, api: apiJobs, ledger: [posting] }[key.split(':')[0]!] ?? [report],
    );
    const payload: Payload = { key, ms: pick([0, 0, 5, 20, 60]), failsOnce: this.#random() < 0.15 };
    const id = `${key}/${position}/${queue}`;

    return definition.create(payload, { id, priority: pick([0, 0, 0, 1]), onInterrupt: pick(['requeue', 'hold']) });
  }
}
