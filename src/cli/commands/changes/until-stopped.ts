import type { BulkAnswer } from '../../../index.ts';

export interface Stopped {
  /** The counts up to the point where the call ended. */
  readonly answer: BulkAnswer;
  readonly isStopped: boolean;
}

/** Runs a bulk call until it finishes or `isEnough` is true. Throwing from `onProgress` stops it after that batch. */
export async function untilStopped(
  call: (onProgress: (soFar: BulkAnswer) => void) => Promise<BulkAnswer>,
  isEnough: (soFar: BulkAnswer) => boolean,
): Promise<Stopped> {
  const enough = new Error('enough');
  let last: BulkAnswer = { matched: 0, affected: 0 };

  try {
    const answer = await call(soFar => {
      last = soFar;
      if (isEnough(soFar)) {
        throw enough;
      }
    });
    return { answer, isStopped: false };
  } catch (error) {
    if (error !== enough) {
      throw error;
    }
    return { answer: last, isStopped: true };
  }
}
