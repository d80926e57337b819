import type { JobKey } from '../../index.ts';
import type { Context } from '../pages/page.ts';

/** The key of the job that the URL identifies. */
export function jobKeyFromUrl({ query }: Pick<Context, 'query'>): JobKey {
  return { scope: query.get('scope') ?? '', id: query.get('id') ?? '' };
}
