import { QueryTooSlowError } from '../../../index.ts';

/** For a query that a page can do without. */
export async function nullIfTooSlow<T>(result: Promise<T>): Promise<T | null> {
  try {
    return await result;
  } catch (error) {
    if (error instanceof QueryTooSlowError) {
      return null;
    }
    throw error;
  }
}
