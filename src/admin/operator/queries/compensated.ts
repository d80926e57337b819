import { isCompensationRefusal } from '../../../core/internal-api/keys.ts';
import { InvalidOptionError } from '../../../index.ts';

/** Turns the refusal to retry a workflow after its `onCancel` job into a result, and rethrows any other error. */
export function asCompensated(error: unknown): 'compensated' {
  if (error instanceof InvalidOptionError && isCompensationRefusal in error) {
    return 'compensated';
  }

  throw error;
}
