import { uptime } from '../basics/clock.ts';
import { msBetween, type Micros } from '../basics/time.ts';
import type { ExecutorLoop } from './events.ts';
import type { EventStream } from './event-stream.ts';
import { errorKind, type Problems } from './problems.ts';

/** A loop that recovers sooner, such as after one broken connection, is not reported as a problem. */
const persistentAfterMs = 1000;

/**
 * Emits one event when a background loop starts to fail and one when it recovers. A persistent failure is also reported
 * as a problem, which `jobs.health()` shows.
 */
export class LoopHealth {
  readonly #loop: ExecutorLoop;
  readonly #events: Pick<EventStream, 'emit'>;
  readonly #problems: Pick<Problems, 'report' | 'clear'> | undefined;
  #failingSince: Micros | null = null;

  constructor(loop: ExecutorLoop, events: Pick<EventStream, 'emit'>, problems?: Pick<Problems, 'report' | 'clear'>) {
    this.#loop = loop;
    this.#events = events;
    this.#problems = problems;
  }

  get isFailing(): boolean {
    return this.#failingSince !== null;
  }

  failed(error: unknown): void {
    if (this.#failingSince === null) {
      this.#failingSince = uptime.now();
      this.#events.emit({ event: 'loop_failed', loop: this.#loop, error });
    } else if (msBetween(this.#failingSince, uptime.now()) >= persistentAfterMs) {
      const message = `The ${this.#loop} loop keeps failing (${errorKind(error)}). See the executor's log.`;
      this.#problems?.report(`${this.#loop}_failed`, message);
    }
  }

  worked(): void {
    if (this.#failingSince !== null) {
      this.#failingSince = null;
      this.#problems?.clear(`${this.#loop}_failed`);
      this.#events.emit({ event: 'loop_recovered', loop: this.#loop });
    }
  }
}
