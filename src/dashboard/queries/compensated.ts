import { InvalidOptionError } from '../../index.ts';

/**
 * Turns the refusal to retry a workflow after its `onCancel` job into a result, and rethrows any other error. Only for a
 * call whose `redo`, if it has one, names stored steps, because an unknown step is refused under the same option.
 */
export function asCompensated(error: unknown): 'compensated' {
  if (error instanceof InvalidOptionError && error.option === 'redo') return 'compensated';

  throw error;
}
