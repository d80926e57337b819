import type { Logger } from '../../core/basics/logger.ts';

/** The keys of a filter that are present with the value `undefined`. */
export function undefinedKeysOf(filter: object): string[] {
  return Object.entries(filter).flatMap(([key, value]) => (value === undefined ? [key] : []));
}

/**
 * Warns when the filter of a call that changes rows has an `undefined` value: an unset variable, as in `{ scope:
 * user.tenantId }`, widens the call. It isn't an error because existing applications pass optional conditions this way.
 */
export function warnOfUndefined(logger: Logger, operation: string, filter: object): void {
  const keys = undefinedKeysOf(filter);
  if (keys.length === 0) {
    return;
  }

  const names = keys.map(key => `\`${key}\``).join(', ');
  const scopeAdvice = keys.includes('scope') ? ' For one scope use `jobs.scope(s)`, which throws on undefined.' : '';
  logger.warn(
    { event: 'filter_undefined', operation, keys },
    `${operation} got undefined for ${names} in its filter. An undefined condition is ignored, so the call may change more rows ` +
      `than intended. Pass a value, or omit the key.${scopeAdvice}`,
  );
}
