import type { AnyDefinition, JobKey, JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import type { Masking } from '../../operator/queries/messages.ts';

/** The key of the job that the URL identifies. */
export function jobKeyFromUrl({ query }: Pick<Context, 'query'>): JobKey {
  return { scope: query.get('scope') ?? '', id: query.get('id') ?? '' };
}

export function definitionOf({ definitions }: Context['options'], job: JobSnapshot): AnyDefinition | undefined {
  return definitions.find(({ name, version }) => name === job.name && version === job.version);
}

/** An error's later lines often quote the content, so they need the same permission. */
export function maskingFor({ options, access }: Pick<Context, 'options' | 'access'>): Masking {
  return { redact: options.redact, showsCauses: access.mayReadMessages };
}
