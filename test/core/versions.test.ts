import { expect, test } from '@jest/globals';
import { isOlderThan } from '../../src/core/basics/versions.ts';

test.each(['6.9.99', '7.1.20', '7.2.5', '7.2.15', '7.2.15-dev.40'])('%s is older than 7.2.16', version => {
  expect(isOlderThan(version, '7.2.16')).toBe(true);
});

test.each(['7.2.16', '7.2.16-dev.3', '7.2.16+build', '7.2.100', '7.10.0', '8.0.0-rc.1', '10.0.0', 'N/A', ''])(
  '"%s" is not older than 7.2.16',
  version => expect(isOlderThan(version, '7.2.16')).toBe(false),
);
