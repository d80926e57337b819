import { checkKnown } from '../core/basics/known-options.ts';
import { checkedText } from '../core/job/option-checks.ts';

/** Names who performs an action, for the audit trail and `changedBy`. `actor` has up to 255 characters. */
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
