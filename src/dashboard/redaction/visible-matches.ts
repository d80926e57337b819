import { setImmediate } from 'node:timers/promises';
import { textMatcher } from '../../core/input/search.ts';
import type { JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import { redacted, withoutSecrets } from './secrets.ts';

/**
 * Removes jobs that match the search text only in redacted values. Otherwise a user could guess a secret character by
 * character. A payload is loaded only for the few jobs that match in no other field.
 */
export async function visibleMatches(
  { authorized, options }: Pick<Context, 'authorized' | 'options'>,
  jobs: readonly JobSnapshot[],
  text: string | undefined,
): Promise<readonly JobSnapshot[]> {
  if (text === undefined || options.redact === 'none') {
    return jobs;
  }

  const hasText = textMatcher(text);
  const visible: JobSnapshot[] = [];
  for (const job of jobs) {
    if (matchesSnapshot(job, hasText, options) || (await matchesPayload(job))) {
      visible.push(job);
    }
  }

  return visible;

  async function matchesPayload({ scope, id }: JobSnapshot): Promise<boolean> {
    // SQLite is synchronous: yield to the event loop.
    await setImmediate();
    const job = await authorized.in(scope).get(id, { payload: true });
    if (job === null) return false;

    // Only the payload tells whether a step's suffix in the error is visible.
    const { text: payload, hidden } = redacted(job.repairedPayload ?? job.payload, options.redact, job);
    return hasText(payload) || hasText(withoutSecrets(job.lastError ?? '', options, hidden.values()));
  }
}

function matchesSnapshot(
  { id, uniqueKey, metadata, lastError }: JobSnapshot,
  hasText: (searched: string) => boolean,
  options: Context['options'],
): boolean {
  const texts = [id, uniqueKey ?? '', JSON.stringify(metadata), lastError ?? ''];

  return texts.some(each => hasText(withoutSecrets(each, options)));
}
