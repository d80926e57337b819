import { formatNumber } from '../output/format.ts';
import type { Terminal } from '../terminal.ts';

export interface BulkRun<Progress> {
  /** What the bulk call had done when it finished or was stopped. */
  readonly result: Progress;
  readonly isStopped: boolean;
}

/** Runs a bulk call until it finishes or `shouldStop` is true. Throwing from `onProgress` stops it after that batch. */
export async function runUntilStopped<Progress>(
  run: (onProgress: (progress: Progress) => void) => Promise<Progress>,
  shouldStop: (progress: Progress) => boolean,
): Promise<BulkRun<Progress>> {
  const stopSignal = new Error('enough');
  let last: Progress;

  try {
    const result = await run(progress => {
      last = progress;
      if (shouldStop(progress)) {
        throw stopSignal;
      }
    });
    return { result, isStopped: false };
  } catch (error) {
    if (error !== stopSignal) {
      throw error;
    }
    return { result: last!, isStopped: true };
  }
}

/** Overwrites the previous count. Prints nothing unless stderr is a terminal. */
export function printProgress({ err }: Terminal, count: number): void {
  if (err.columns !== null) err.write(`\r${formatNumber(count)}`);
}

export function clearProgress({ err }: Terminal): void {
  if (err.columns !== null) err.write('\r\x1b[K');
}
