import { nextTurn } from '../../../core/loops/waiting.ts';
import type { RunningAttempt } from '../running-attempt.ts';
import type { SharedSlot, SharedSlots } from './shared-slots.ts';

/** How long a batch waits for jobs that were claimed with it and are still in their middleware. */
const gatherMs = 100;

/** One call of a batch handler's callback. Members may join and leave until it starts. */
export interface Turn {
  readonly members: ReadonlyArray<{ readonly run: RunningAttempt }>;
  /** Whether more members could join. */
  hasRoom: boolean;
}

interface TurnActions<T> {
  /** The turn has a slot, and keeps it until `end()`. */
  start(turn: T): void;
  /** Returns the turn's members to the job queue. */
  postpone(turn: T): void;
}

/** An attempt stands for its own slot. */
type Slot = SharedSlot | RunningAttempt;

export interface TurnsParts {
  readonly sharedSlots: SharedSlots;
  /** Takes a slot of the executor and the queue, if one is free. Absent in `drain()`, which has only one. */
  readonly takeSlot?: (queue: string) => boolean;
  /** Gives back a slot whose last job has moved to another. */
  readonly freeSlot?: (queue: string) => void;
  readonly environment: { readonly hasOneConnection: boolean };
  readonly stopping?: AbortSignal | undefined;
}

/**
 * Starts the callbacks of batch handlers, one at a time in each slot. After a split, or with several tenants, a slot has
 * more than one turn. Those that wait get free slots before new jobs do.
 */
export class Turns<T extends Turn> {
  readonly #parts: TurnsParts;
  readonly #actions: TurnActions<T>;
  /** A turn passes through `#added`, `#waiting` and `#running`. */
  readonly #added: T[] = [];
  /** In order of arrival, each with its timer while it gathers members. */
  readonly #waiting = new Map<T, NodeJS.Timeout | null>();
  readonly #running = new Map<T, Slot>();
  /** The slots of the running turns. */
  readonly #busy = new Set<Slot>();

  constructor(parts: TurnsParts, actions: TurnActions<T>) {
    this.#parts = parts;
    this.#actions = actions;
  }

  /** Queues the turn in the next iteration of the event loop, when the other jobs of its claim have begun. */
  add(turn: T): void {
    if (this.#added.push(turn) > 1) return;

    void nextTurn().then(() => {
      for (const each of this.#added.splice(0)) {
        this.#waiting.set(each, this.#isGathering(each) ? setTimeout(() => this.#gathered(each), gatherMs) : null);
      }
      this.dispatch();
    });
  }

  /** Starts the turns that can start. Call it when a slot may have become free. */
  dispatch(): void {
    for (const [turn, timer] of this.#waiting) {
      if (timer !== null && this.#isGathering(turn)) continue;

      if (turn.members.length === 0 || this.#tryStart(turn)) {
        clearTimeout(timer ?? undefined);
        this.#waiting.delete(turn);
      } else if (this.#parts.stopping?.aborted && turn.members.length === 1) {
        // The executor is stopping, so a turn that waits for a slot may still run when `drainTimeout` aborts it. A
        // shared transaction is then rolled back and its jobs are requeued, but a job that runs alone would be
        // `interrupted`.
        this.#actions.postpone(turn);
      }
    }
  }

  /** Gives the turn's slot to the next one. A repeated call has no effect. */
  end(turn: T): void {
    const slot = this.#running.get(turn);
    if (slot === undefined) return;

    this.#running.delete(turn);
    this.#busy.delete(slot);
    this.dispatch();
  }

  /** Lets other executors have the jobs that wait for the slot of a member that seems to hang. */
  postponeBehind({ attempt }: RunningAttempt): void {
    const { sharedSlots, takeSlot, environment } = this.#parts;
    const slot = sharedSlots.of(attempt);
    // If the member holds the only connection, nothing could be written.
    if (takeSlot === undefined || environment.hasOneConnection) return;

    for (const turn of this.#waiting.keys()) {
      if (turn.members.some(({ run }) => sharedSlots.of(run.attempt) === slot)) this.#actions.postpone(turn);
    }
  }

  #isGathering({ hasRoom, members }: Turn): boolean {
    return hasRoom && members.some(({ run }) => this.#parts.sharedSlots.of(run.attempt)?.arriving.size);
  }

  #gathered(turn: T): void {
    // Middleware may admit one job at a time, and each would then wait for the rest.
    turn.members.forEach(({ run }) => this.#parts.sharedSlots.of(run.attempt)?.arriving.clear());
    this.#waiting.set(turn, null);
    this.dispatch();
  }

  #tryStart(turn: T): boolean {
    // A second transaction would spend its timeout waiting for the connection.
    const slot = this.#busy.size > 0 && this.#parts.environment.hasOneConnection ? null : this.#slotFor(turn);
    if (slot === null) {
      return false;
    }

    this.#running.set(turn, slot);
    this.#busy.add(slot);
    if ('holders' in slot) this.#moveInto(slot, turn);
    this.#actions.start(turn);
    return true;
  }

  #slotFor({ members }: Turn): Slot | null {
    const { sharedSlots, takeSlot } = this.#parts;
    for (const { run } of members) {
      const slot = sharedSlots.of(run.attempt) ?? run;
      if (!this.#busy.has(slot)) return slot;
    }

    const { attempt } = members[0]!.run;
    return sharedSlots.of(attempt) !== undefined && takeSlot?.(attempt.queue) ? sharedSlots.add([]) : null;
  }

  /**
   * Moves the turn's members into the slot in which it runs. A claim assigns jobs to slots before their tenants are
   * known, so one tenant's batch can have members in every slot, and would otherwise keep them all occupied.
   */
  #moveInto(slot: SharedSlot, { members }: Turn): void {
    const { sharedSlots, freeSlot, environment } = this.#parts;
    // No waiting turn could use a free slot, so it would only claim more jobs.
    if (environment.hasOneConnection) return;

    for (const { run } of members) {
      if (sharedSlots.move(run.attempt, slot)) freeSlot?.(run.attempt.queue);
    }
  }
}
