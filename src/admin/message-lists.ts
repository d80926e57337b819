import type { Micros } from '../core/basics/clock.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { checkKnown } from '../core/basics/known-options.ts';
import { isStorable } from '../core/basics/text.ts';
import type { MessagePosition } from '../core/contracts/messages.ts';
import { decodeArray, encodeArray } from '../core/input/encoded-array.ts';
import { listAdvice } from '../core/input/list-advice.ts';
import { checkedInteger } from '../core/job/option-checks.ts';
import type { PageOptions } from './jobs/job-lists.ts';

/** Pagination of `outbox.list()`, `inbox.list()` and `admin.audit()`, which have no `order` option. */
export type MessagePageOptions = Pick<PageOptions, 'cursor' | 'limit'>;

const defaultLimit = 50;
const maxLimit = 200;
const maxValues = 1000;

type Listed<S> = ReadonlyArray<{ readonly message: S; readonly position: MessagePosition }> & {
  /** Where to continue after a list that is short, but not complete. */
  readonly searchedTo?: MessagePosition | null;
};

/** Reads one page of messages, with the cursor of the next. */
export async function messagePage<S>(
  options: MessagePageOptions,
  list: (after: MessagePosition | null, limit: number) => Promise<Listed<S>>,
): Promise<{ readonly messages: readonly S[]; readonly next: string | null }> {
  const { cursor, limit = defaultLimit } = checkKnown(options, ['cursor', 'limit']);
  checkedInteger('limit', limit, 1, maxLimit);

  const listed = await list(cursor === undefined ? null : positionOf(cursor), limit + 1);
  const page = listed.slice(0, limit);
  const end = listed.length > limit ? page.at(-1)!.position : listed.searchedTo;

  return Object.freeze({
    messages: Object.freeze(page.map(({ message }) => message)),
    next: end ? cursorOf(end) : null,
  });
}

/** @throws InvalidOptionError */
export function checkedList(field: string, values: readonly string[] | undefined, known?: readonly string[]): void {
  const isValue = (value: unknown) =>
    typeof value === 'string' && isStorable(value) && (known?.includes(value) ?? true);
  if (values !== undefined && (!Array.isArray(values) || values.length > maxValues || !values.every(isValue))) {
    const rule =
      known === undefined ? `be an array of up to ${maxValues} strings` : `be an array of ${known.join(', ')}`;
    throw new InvalidOptionError(field, rule, values, { advice: listAdvice(values, isValue) });
  }
}

function cursorOf({ at, id, consumer }: MessagePosition): string {
  return encodeArray([at, id, consumer]);
}

/** @throws InvalidOptionError for an invalid cursor */
function positionOf(cursor: string): MessagePosition {
  const [at, id, consumer, ...rest] = decodeArray(cursor);
  const isText = (value: unknown): value is string => typeof value === 'string' && isStorable(value);
  if (Number.isSafeInteger(at) && isText(id) && isText(consumer) && rest.length === 0) {
    return { at: at as Micros, id, consumer };
  }

  throw new InvalidOptionError('cursor', 'be the `next` of a previous page', cursor);
}
