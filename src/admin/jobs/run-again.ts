import type { Micros } from '../../core/basics/clock.ts';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import { timedId } from '../../core/basics/timed-id.ts';
import type { CopyRequest } from '../../core/contracts/copies.ts';
import { asOption, checkedId } from '../../core/job/option-checks.ts';
import { doneBy, type ActorOption } from '../actor.ts';

/** The options of `runAgain()`. */
export interface RunAgainOptions extends ActorOption {
  /**
   * The id of the copy. Calls with the same one make a single copy, for as long as that is stored.
   * @default a UUIDv7, so each call makes a copy
   */
  readonly copyId?: string;
  /**
   * Also copies a failed or cancelled job. If that job is retried too, its work is done twice.
   * @default false
   */
  readonly force?: boolean;
}

/** @throws InvalidOptionError */
export function checkedCopyRequest(options: RunAgainOptions, now: Micros): CopyRequest {
  const { copyId = timedId(now), force = false, actor } = checkKnown(options, ['copyId', 'force', 'actor']);
  if (typeof force !== 'boolean') {
    throw new InvalidOptionError('force', 'be true or false', force);
  }

  return { copyId: asOption('copyId', copyId, checkedId), force, ...doneBy({ actor }) };
}
