import { dateOf, type Clock } from '../core/basics/clock.ts';
import type { QueueSettings, QueueStore } from '../core/contracts/queue-store.ts';
import { noteOf, type AuditNote } from '../core/rules/audit-note.ts';
import { compareTexts } from '../core/basics/text.ts';
import type { MemoryDatabase, StoredQueue } from './tables/memory-database.ts';
import type { MemoryStoreParts } from './memory-job-store.ts';

/** An in-memory store for queue settings. NOT DURABLE: lost when the process ends. */
export class MemoryQueueStore implements QueueStore {
  readonly #database: MemoryDatabase;
  readonly #clock: Clock;

  constructor({ database, clock }: Pick<MemoryStoreParts, 'database' | 'clock'>) {
    this.#database = database;
    this.#clock = clock;
  }

  async setQueuePaused(name: string, isPaused: boolean, actor: string | null): Promise<void> {
    this.#set(
      name,
      { isPaused, changedBy: actor },
      noteOf(isPaused ? 'pause_queue' : 'resume_queue', of(name), 'done'),
    );
  }

  async setQueueLimit(name: string, maxRunning: number | null, actor: string | null): Promise<void> {
    const note = { ...noteOf('limit_queue', of(name), 'done'), details: { maxRunning } };
    this.#set(name, { maxRunning, changedBy: actor }, note);
  }

  async queueSettings(): Promise<QueueSettings[]> {
    return this.#database.queues
      .all()
      .sort((a, b) => compareTexts(a.name, b.name))
      .map(queue => Object.freeze({ ...queue, updatedAt: dateOf(queue.updatedAt) }));
  }

  #set(name: string, changes: Partial<StoredQueue>, note: AuditNote): void {
    const { audit, hints, queues } = this.#database;
    const updatedAt = this.#clock.now();

    this.#database.atomically(() => {
      const stored = queues.get(name) ?? { name, isPaused: false, maxRunning: null };
      queues.put(name, { changedBy: null, ...stored, ...changes, updatedAt });
      audit.note({ actor: changes.changedBy ?? undefined }, note, updatedAt);
    });
    hints.send({ kind: 'due' });
  }
}

function of(queue: string): { readonly scope: null; readonly id: string } {
  return { scope: null, id: queue };
}
