import { checkKnown } from '../core/basics/known-options.ts';
import { checkedText } from '../core/job/option-checks.ts';

/**
 * Names who performs an action, in up to 255 characters. It is stored in the audit trail, and as `changedBy` of the
 * changed job or queue.
 */
export interface ActorOption {
  readonly actor?: string;
}

export function checkedActor(actor: string | undefined): string | null {
  return actor === undefined ? null : checkedText('actor', actor);
}

/**
 * Validates `actor`. Ignores a number, since `ids.map(recurring.pause)` passes an index.
 * @throws InvalidOptionError
 */
export function doneBy(options: ActorOption | number = {}): ActorOption {
  const { actor } = typeof options === 'number' ? {} : checkKnown(options, ['actor']);
  checkedActor(actor);

  return actor === undefined ? {} : { actor };
}
