import { describe, test } from '@jest/globals';

/**
 * `describe` for tests that need a server which isn't everywhere. Without it they are skipped, and the full check fails.
 *
 * @param program what to install on Debian
 */
export function describeWith(program: string, isInstalled: boolean): (title: string, define: () => void) => void {
  if (isInstalled) return describe;

  const message = `${program} is missing, so its tests can't run: \`apt-get install ${program}\``;
  if (process.env.REQUIRE_SERVERS) throw new Error(message);

  console.warn(message);
  // oxlint-disable-next-line no-restricted-properties -- Not every machine can have it.
  return describe.skip;
}

/** `test` for behaviour that only some versions of a server have. On the others, the test is reported as skipped. */
export function testIf(isSupported: boolean): typeof test.skip {
  // oxlint-disable-next-line no-restricted-properties -- A distribution may only have an older server.
  return isSupported ? test : test.skip;
}

/** `describe` for the memory store's variant of shared tests. Suites that repeat a file for a database leave it out. */
export function describeInMemory(define: () => void): void {
  if (!process.env.TEST_IS_REPEATED) describe('in memory', define);
}
