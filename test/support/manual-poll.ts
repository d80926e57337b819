import { jobPoll, pollIntervalMs, type JobPoll, type PollTimers } from '../../src/admin/jobs/job-poll.ts';
import { nextTurn } from '../../src/core/loops/waiting.ts';
import { until } from './until.ts';

/** Replaces the timers of `watch()` and `wait()` with a clock that only the test moves. */
export class ManualPoll implements PollTimers {
  readonly pending = new Set<{ readonly ms: number; readonly dueAt: number; readonly fire: () => void }>();
  #nowMs = 0;

  constructor(jobs: { readonly [jobPoll]: JobPoll }) {
    jobs[jobPoll].timers = this;
  }

  now(): number {
    return this.#nowMs * 1000;
  }

  delay(ms: number, signal: AbortSignal): Promise<void> {
    return new Promise((fire, reject) => {
      const timer = { ms, dueAt: this.#nowMs + ms, fire };
      this.pending.add(timer);
      signal.addEventListener('abort', () => (this.pending.delete(timer), reject(signal.reason as Error)));
    });
  }

  /** Time stands still during a read, unless the read hangs. */
  async pass(ms: number, { readsHang = false } = {}): Promise<void> {
    const end = this.#nowMs + ms;

    for (;;) {
      await nextTurn();
      // The only long timers are the timeouts of reads.
      await until(() => readsHang || [...this.pending].every(timer => timer.ms <= pollIntervalMs));
      const [first] = [...this.pending].filter(({ dueAt }) => dueAt <= end).sort((a, b) => a.dueAt - b.dueAt);
      this.#nowMs = first?.dueAt ?? end;
      if (first === undefined) return;

      this.pending.delete(first);
      first.fire();
    }
  }

  /** Lets time pass until the promise settles. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    await until(() => this.pass(pollIntervalMs).then(() => isSettled));

    return promise;
  }
}
