import { setImmediate as nextTurn } from 'node:timers/promises';
import type { SilenceReport } from '../../../../src/adapter/silence/silence-report.ts';

/** Replaces the clock of an ORM's watches. Each tick is a second. */
export class ManualTicks {
  now = 0;
  readonly #waiting: Array<() => void> = [];

  constructor(report: SilenceReport) {
    report.nextTick = () => new Promise(resolve => this.#waiting.push(resolve));
  }

  get isRunning(): boolean {
    return this.#waiting.length > 0;
  }

  async tick(): Promise<void> {
    this.now++;
    this.#waiting.splice(0).forEach(wake => wake());
    await nextTurn();
  }
}
