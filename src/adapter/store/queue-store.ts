import { dateOf, type Clock } from '../../core/basics/clock.ts';
import type { QueueSettings, QueueStore } from '../../core/contracts/queue-store.ts';
import { noteOf } from '../../core/rules/audit-note.ts';
import type { Hints } from '../../core/rules/notification-channel.ts';
import { limitQueue, pauseQueue, readQueues } from '../sql/queues.ts';
import type { Session } from '../sql/session.ts';
import type { TableRows } from '../sql/table-rows.ts';
import { AuditTrail } from './audit-trail.ts';
import type { StoreDeps } from './store-deps.ts';

/** Stores queue settings: the paused flag and the concurrency limit. */
export class MikroOrmQueueStore implements QueueStore {
  readonly #session: Session;
  readonly #audit: AuditTrail;
  readonly #clock: Clock;
  readonly #hints: Hints;

  constructor(deps: StoreDeps) {
    const { session, clock, hints } = deps;
    this.#audit = new AuditTrail(deps);
    this.#session = session;
    this.#clock = clock;
    this.#hints = hints;
  }

  async setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void> {
    const action = isPaused ? 'pause_queue' : 'resume_queue';
    const pause = pauseQueue(this.#session.tables, name, isPaused, actor, this.#clock.now());
    await this.#audit.writeOne({ actor: actor ?? undefined }, noteOf(action, { scope: null, id: name }, 'done'), pause);
    this.#hints.send({ kind: 'due' });
  }

  async setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void> {
    const limit = limitQueue(this.#session.tables, name, maxRunning, actor, this.#clock.now());
    const note = { ...noteOf('limit_queue', { scope: null, id: name }, 'done'), details: { maxRunning } };
    await this.#audit.writeOne({ actor: actor ?? undefined }, note, limit);
    this.#hints.send({ kind: 'due' });
  }

  async queueSettings(): Promise<QueueSettings[]> {
    return (await this.#session.read(readQueues(this.#session.tables))).map(toSettings);
  }
}

function toSettings(row: TableRows['queue']): QueueSettings {
  return Object.freeze({
    name: row.name,
    isPaused: Boolean(row.paused),
    maxRunning: row.max_running === null ? null : Number(row.max_running),
    changedBy: row.changed_by,
    updatedAt: dateOf(Number(row.updated_at)),
  });
}
