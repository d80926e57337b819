/**
 * Whether `version` precedes `minimum`. A suffix such as `-dev.3` is ignored. False for a string that doesn't begin with
 * a version number, because a build without one may be recent.
 */
export function isOlderThan(version: string, minimum: string): boolean {
  const numbers = /^\d+\.\d+\.\d+/.exec(version)?.[0];
  return numbers !== undefined && numbers.localeCompare(minimum, 'en', { numeric: true }) < 0;
}
