import type { Progress } from '../../core/contracts/attempt.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { cutToBytes, storable } from '../../core/basics/text.ts';

/** The progress of an attempt that has reported none. */
const begun: Progress = Object.freeze({ value: 0, message: null });

const maxMessageBytes = 1024;

/** The progress that a handler has reported for one attempt. It never decreases. `AttemptWatcher` stores changes. */
export class AttemptProgress {
  #current: Progress | null = null;
  #sent: Progress | null = null;

  /** Null if none was reported. */
  get current(): Progress | null {
    return this.#current;
  }

  /** The progress that hasn't been sent to the store yet, if any. */
  get unsent(): Progress | null {
    return this.#current === this.#sent ? null : this.#current;
  }

  /** Ignores a report whose value is below the last one. If `message` is omitted, the last message is kept. */
  report(percent: number, message?: string): void {
    const value = checkedPercent(percent);
    const last = this.#current ?? begun;
    const next = { value, message: message === undefined ? last.message : checkedMessage(message) };

    const hasChanged = next.value > last.value || (next.value === last.value && next.message !== last.message);
    if (hasChanged) {
      this.#current = Object.freeze(next);
    }
  }

  markSent(progress: Progress): void {
    this.#sent = progress;
  }
}

function checkedPercent(percent: number): number {
  if (typeof percent !== 'number' || Number.isNaN(percent)) {
    throw new InvalidOptionError('percent', 'be a number from 0 to 100', percent);
  }

  return Math.round(Math.min(Math.max(percent, 0), 100));
}

function checkedMessage(message: string): string {
  if (typeof message !== 'string') {
    throw new InvalidOptionError('message', 'be a string', message);
  }

  return cutToBytes(storable(message), maxMessageBytes);
}
