import type { BulkAnswer } from '../../../index.ts';

export interface BulkRun {
  /** How many jobs were matched and changed until the bulk call finished or was stopped. */
  readonly result: BulkAnswer;
  readonly isStopped: boolean;
}

/** Runs a bulk call until it finishes or `shouldStop` is true. Throwing from `onProgress` stops it after that batch. */
export async function runUntilStopped(
  run: (onProgress: (progress: BulkAnswer) => void) => Promise<BulkAnswer>,
  shouldStop: (progress: BulkAnswer) => boolean,
): Promise<BulkRun> {
  const stopSignal = new Error('enough');
  let last: BulkAnswer = { matched: 0, affected: 0 };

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
    return { result: last, isStopped: true };
  }
}
