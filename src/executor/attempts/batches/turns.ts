import { nextTurn } from '../../../core/loops/waiting.ts';
import type { RunningAttempt } from '../running-attempt.ts';
import type { SharedSlot, SharedSlots } from './shared-slots.ts';

/** How long a batch waits for jobs that were claimed with it and are still in their middleware. */
const gatherMs = 100;

interface Waiter {
  readonly run: RunningAttempt;
}

/** One call of a batch handler's callback. Members may join and leave until it starts. */
export interface Turn<Member extends Waiter = Waiter> {
  readonly members: Member[];
  /** Whether more members could join. */
  hasRoom: boolean;
  /** @param end gives the slot to the next turn. It may be called again */
  start(end: () => void): void;
  /** Returns the members to the job queue. */
  postpone(): void;
}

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
export class Turns {
  readonly #parts: TurnsParts;
  /** In order of arrival, each with its timer while it gathers members. */
  readonly #waiting = new Map<Turn, NodeJS.Timeout | null>();
  /** An attempt stands for its own slot. */
  readonly #busy = new Set<SharedSlot | RunningAttempt>();
  #added: Turn[] = [];

  constructor(parts: TurnsParts) {
    this.#parts = parts;
  }

  /** Queues the turn in the next iteration of the event loop, when the other jobs of its claim have begun. */
  add(turn: Turn): void {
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
        // A lone job that starts late could be interrupted, whereas a shared transaction can still be postponed then.
        turn.postpone();
      }
    }
  }

  /** Lets other executors have the jobs that wait for the slot of a member that seems to hang. */
  postponeBehind({ attempt }: RunningAttempt): void {
    const { sharedSlots, takeSlot, environment } = this.#parts;
    const slot = sharedSlots.of(attempt);
    // If the member holds the only connection, nothing could be written.
    if (takeSlot === undefined || environment.hasOneConnection) return;

    for (const turn of this.#waiting.keys()) {
      if (turn.members.some(({ run }) => sharedSlots.of(run.attempt) === slot)) turn.postpone();
    }
  }

  #isGathering({ hasRoom, members }: Turn): boolean {
    return hasRoom && members.some(({ run }) => this.#parts.sharedSlots.of(run.attempt)?.arriving.size);
  }

  #gathered(turn: Turn): void {
    // Middleware may admit one job at a time, and each would then wait for the rest.
    turn.members.forEach(({ run }) => this.#parts.sharedSlots.of(run.attempt)?.arriving.clear());
    this.#waiting.set(turn, null);
    this.dispatch();
  }

  #tryStart(turn: Turn): boolean {
    // A second transaction would spend its timeout waiting for the connection.
    const slot = this.#busy.size > 0 && this.#parts.environment.hasOneConnection ? null : this.#slotFor(turn);
    if (slot === null) {
      return false;
    }

    let hasEnded = false;
    this.#busy.add(slot);
    if ('holders' in slot) this.#moveInto(slot, turn);
    turn.start(() => {
      if (hasEnded) return;
      hasEnded = true;
      this.#busy.delete(slot);
      this.dispatch();
    });
    return true;
  }

  #slotFor({ members }: Turn): SharedSlot | RunningAttempt | null {
    const { sharedSlots, takeSlot } = this.#parts;
    for (const { run } of members) {
      const slot = sharedSlots.of(run.attempt) ?? run;
      if (!this.#busy.has(slot)) return slot;
    }

    const { attempt } = members[0]!.run;
    return sharedSlots.of(attempt) !== undefined && takeSlot?.(attempt.queue) ? sharedSlots.add([]) : null;
  }

  /** A tenant's jobs may have been claimed for all slots, and its batch must not hold more than one. */
  #moveInto(slot: SharedSlot, { members }: Turn): void {
    const { sharedSlots, freeSlot, environment } = this.#parts;
    // No waiting turn could use a free slot, so it would only claim more jobs.
    if (environment.hasOneConnection) return;

    for (const { run } of members) {
      if (sharedSlots.move(run.attempt, slot)) freeSlot?.(run.attempt.queue);
    }
  }
}
