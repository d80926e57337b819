import { InvalidOptionError } from './errors.ts';

/** The rule of the error for a filter's `undefined` value. */
export const unsetRule = 'have a value or be omitted';

/**
 * Refuses a filter that an unset variable or a missing `await` would widen, as in `{ scope: user.tenantId }`.
 *
 * @param fields the fields to check, instead of all
 * @throws InvalidOptionError
 */
export function refuseUnset<T extends object>(filter: T, fields?: readonly string[], path = ''): T {
  if (Object.prototype.toString.call(filter) !== '[object Object]') {
    throw new InvalidOptionError(path.slice(0, -1) || 'filter', 'be an object with conditions, or {} for all', filter);
  }
  const unset = (fields ?? Object.keys(filter)).find(
    field => field in filter && Reflect.get(filter, field) === undefined,
  );
  if (unset !== undefined) {
    throw new InvalidOptionError(path + unset, unsetRule, undefined);
  }

  return filter;
}
