import { uptime } from '../basics/clock.ts';
import { msBetween, type Micros } from '../basics/time.ts';
import type { ExecutorLoop, JobsEvent } from './events.ts';

const periodMs = 60_000;
const maxRelapses = 5;

interface History {
  readonly since: Micros;
  /** Failures that followed a recovery. In one outage, each executor of the process reports a failure. */
  relapses: number;
  hasRecovered: boolean;
}

/** Keeps a background loop that fails and recovers in turn, as on an unreliable network, from flooding the log. */
export class FlappingLoops {
  readonly #histories = new Map<ExecutorLoop, History>();

  /**
   * Records an event, and returns whether to log it. A loop's last entry before a pause is a failure, so that the log
   * never ends with a recovery while the loop is failing.
   */
  admits(event: JobsEvent): boolean {
    if (event.event !== 'loop_failed' && event.event !== 'loop_recovered') {
      return true;
    }

    const history = this.#historyOf(event.loop);
    const isLogged = history.relapses < maxRelapses;
    if (event.event === 'loop_failed' && history.hasRecovered) {
      history.relapses++;
    }
    history.hasRecovered = event.event === 'loop_recovered';

    return isLogged;
  }

  #historyOf(loop: ExecutorLoop): History {
    const now = uptime.now();
    const known = this.#histories.get(loop);
    if (known !== undefined && msBetween(known.since, now) < periodMs) {
      return known;
    }

    const history = { since: now, relapses: 0, hasRecovered: false };
    this.#histories.set(loop, history);
    return history;
  }
}
