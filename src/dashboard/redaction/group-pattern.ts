import { patternAfter } from '../../core/input/dashboard-reads.ts';
import type { DeadLetterGroup } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import { createRedactor } from './secrets.ts';

/**
 * A group's error pattern without its secrets. The error is masked first, because removing its numbers can remove what
 * marks a secret: `//app1:2-horses@db` becomes `//app…-horses@db`.
 */
export function maskedPattern(
  group: DeadLetterGroup & { [patternAfter]?: (mask: (message: string) => string) => string | null },
  options: Pick<CheckedOptions, 'redact'>,
): string | null {
  const mask = createRedactor(options);
  return group[patternAfter]?.(mask) ?? (group.pattern && mask(group.pattern));
}
