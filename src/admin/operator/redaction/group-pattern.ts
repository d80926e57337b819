import type { DeadLetterGroup } from '../../../index.ts';
import { groupPattern } from '../../../core/input/error-pattern.ts';
import { errorOf } from '../../dead-letter-groups.ts';
import type { RedactOptions } from './options.ts';
import { createRedactor } from './secrets.ts';

/**
 * A group's error pattern without its secrets. The error is masked first, because removing its numbers can remove what
 * marks a secret: `//app1:2-horses@db` becomes `//app…-horses@db`.
 */
export function maskedPattern(group: DeadLetterGroup, options: RedactOptions): string | null {
  return patternWith(group, createRedactor(options));
}

export function patternWith(group: DeadLetterGroup, mask: (text: string) => string): string | null {
  const error = group.members ? errorOf(group.members[0]!) : null;
  return error ? groupPattern(mask(error), mask) : group.pattern && mask(group.pattern);
}
