import { setImmediate } from 'node:timers';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import type { TestBench } from '../core/contracts/test-bench.ts';
import { AsyncVariable, runDetached } from '../core/loops/async-context.ts';
import { nextTurn } from '../core/loops/waiting.ts';
import { observeCommits, observerOf, stopObserving, type CommitObserver } from './commit-points.ts';
import { ConcurrentDrains } from './concurrent-drains.ts';
import { Drain, type DrainOptions, type KitStart } from './drain.ts';

/** The options of `inline()`. `limit` applies to each commit. */
export interface InlineOptions<Em> extends Omit<DrainOptions<Em>, 'em' | 'throwErrors'> {
  /**
   * Receives the error of each failed attempt, and any error of the drain itself.
   * @default raises it as an uncaught exception, which fails the running test
   */
  readonly onError?: (error: unknown) => void;
}

/** Returned by `inline()`. Disposing of it calls `stop()`. */
export interface InlineRun extends Disposable {
  /** Leaves the jobs of later commits queued. */
  stop(): void;
}

/** A call that may commit, or a drain. */
interface Frame {
  readonly outer: Frame | undefined;
  readonly isDrain: boolean;
  hasWork: boolean;
  isOver: boolean;
}

const frames = new AsyncVariable<Frame>();

/** Drains after the outermost call around a commit, when that call has released its connection and its locks. */
export class Inline<Em> implements CommitObserver {
  readonly #bench: TestBench<Em>;
  readonly #newDrain: () => Drain<Em>;
  readonly #onError: (error: unknown) => void;
  #unsubscribe: (() => unknown) | undefined;
  /** Whether jobs became due outside any observed call, so that the next one has to run them. */
  #isBehind = false;

  constructor(bench: TestBench<Em>, start: KitStart, options: InlineOptions<Em>) {
    checkKnown(options, ['handlers', 'middleware', 'limit', 'replay', 'onError']);
    const { onError = rethrow, ...others } = options;
    if (typeof onError !== 'function') {
      throw new InvalidOptionError('onError', 'be a function', onError);
    }

    const drains = new ConcurrentDrains();
    this.#bench = bench;
    this.#onError = onError;
    this.#newDrain = () => new Drain(bench, start, others, drains);
    // Checks the other options now, rather than at the first commit.
    this.#newDrain();
  }

  start(jobs: object): InlineRun {
    stopInline(this.#bench);
    observeCommits(jobs, this.#bench, this);
    this.#unsubscribe = this.#bench.hear(() => this.#note());

    const stop = () => this.stop();
    return Object.freeze({ stop, [Symbol.dispose]: stop });
  }

  stop(): void {
    this.#unsubscribe?.();
    if (observerOf(this.#bench) === this) stopObserving(this.#bench);
  }

  around(call: () => Promise<unknown>, enqueues = false): Promise<unknown> {
    const outer = openFrame();
    if (outer?.isDrain) return call();

    const frame: Frame = { outer, isDrain: false, hasWork: false, isOver: false };
    return Promise.resolve(frames.run(frame, call))
      .then(result => {
        frame.hasWork ||= enqueues;
        return result;
      })
      .finally(() => this.#end(frame));
  }

  /** A handler that waits for a job blocks the drain that would run it. */
  async beforePoll(): Promise<void> {
    if (openFrame() !== undefined) await this.#drain();
  }

  #note(): void {
    const frame = openFrame();
    if (frame === undefined) {
      this.#isBehind = true;
    } else {
      frame.hasWork = true;
    }
  }

  async #end(frame: Frame): Promise<void> {
    frame.isOver = true;
    if (openFrame() !== undefined) {
      if (frame.hasWork) this.#note();
    } else if ((frame.hasWork || this.#isBehind) && !this.#bench.orm?.isInTransaction(undefined)) {
      await this.#drain();
    } else {
      this.#isBehind ||= frame.hasWork;
    }
  }

  /** Never rejects, because the application's transaction has committed. */
  async #drain(): Promise<void> {
    if (observerOf(this.#bench) !== this) return;

    this.#isBehind = false;
    const drain = this.#newDrain();
    const failures = await runDetached(() => asDrain(() => drain.run())).then(
      () => [],
      (error: unknown) => [error],
    );

    for (const error of [...drain.errors.map(each => each.error), ...failures]) {
      await this.#report(error);
    }
  }

  /** Throws from a callback of the event loop, which no `catch` of the application surrounds. */
  async #report(error: unknown): Promise<void> {
    setImmediate(this.#onError, error);
    await nextTurn();
  }
}

export function stopInline(bench: TestBench<never>): void {
  (observerOf(bench) as Inline<never> | undefined)?.stop();
}

/** Runs a drain, whose handlers' commits start no other: it finds their jobs itself. */
export async function asDrain<T>(run: () => Promise<T>): Promise<T> {
  const frame: Frame = { outer: undefined, isDrain: true, hasWork: false, isOver: false };
  try {
    return await frames.run(frame, run);
  } finally {
    frame.isOver = true;
  }
}

/** Work that nobody awaits, such as an event listener, may outlive the call that started it. */
function openFrame(): Frame | undefined {
  let frame = frames.get();
  while (frame?.isOver) frame = frame.outer;

  return frame;
}

function rethrow(error: unknown): never {
  throw error;
}
