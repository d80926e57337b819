import { describeKey } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import type { Logger } from '../basics/logger.ts';

interface GivenSchedule extends JobKey {
  readonly template: { readonly name: string; readonly keep?: string };
}

/** An application may have a schedule for each of its users, so each job name is reported once. */
const namesWithIgnoredKeep = new WeakMap<Logger, Set<string>>();

export function warnOfIgnoredKeep(logger: Logger, { scope, id, template }: GivenSchedule): void {
  const { name, keep = 'everything' } = template;
  const warned = namesWithIgnoredKeep.get(logger) ?? new Set<string>();
  if (keep === 'everything' || warned.has(name)) {
    return;
  }

  namesWithIgnoredKeep.set(logger, warned.add(name));
  logger.warn(
    { event: 'keep_overridden', name, scope, id },
    `${name} has \`keep: '${keep}'\`, but the jobs of recurring job ${describeKey({ scope, id })} are kept with their ` +
      'payloads and attempts until their retention ends. To poll without leaving rows, let each job stage the next one. ' +
      "Otherwise remove `keep`, or pass `keep: 'everything'` when you create the schedule's job.",
  );
}
