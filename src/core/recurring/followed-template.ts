import type { JobTemplate } from '../contracts/recurring-store.ts';
import { currentPayload } from '../job/conversions.ts';
import type { AnyDefinition } from '../job/definition.ts';
import { limitKeysOf, limitOf } from '../job/limit.ts';
import { refuseMissingValue } from '../job/missing-id.ts';
import { hasSteps } from '../job/steps.ts';
import { definedOptions, keyFields, storedOptionsOf } from '../job/stored-options.ts';
import { hasStoredKeys, type Submission } from '../job/submission.ts';

/**
 * The template with the options that the definition gives a job today, except those that its caller passed. Its name,
 * version and payload stay. If the definition can't create a job from it, it is only marked as refused.
 */
export function followedTemplate(
  stored: JobTemplate,
  definition: AnyDefinition,
  onRefusal?: (error: unknown) => void,
): JobTemplate {
  const { isRefused: _, ...template } = stored;
  // A release before 2.0 didn't store what was passed, so all that it has stored stays.
  const { scope, subject = null, passed = [...definedOptions, ...keyFields.filter(key => key in template)] } = template;
  const followedKeys = keyFields.filter(key => !passed.includes(key));

  try {
    const options = {
      scope,
      ...(passed.includes('subject') && { subject }),
      ...(followedKeys.length < keyFields.length && { [hasStoredKeys]: true }),
    };
    const current = definition.createFromJson(currentPayload(definition, template), options);
    for (const key of followedKeys) {
      refuseMissingValue('limit.key', current[key], current.payload, 'Upsert the schedule again.');
    }

    // A rate limit counts attempts and a workflow has steps, so `create()` would refuse a passed `keep` today.
    const mustKeepAll = hasSteps(definition) || Boolean(limitOf(definition)?.rate);
    const own = passed.filter(option => !(option === 'keep' && mustKeepAll));
    return withOptionsOf(
      { ...current, ...Object.fromEntries(own.map(option => [option, template[option]])) },
      { ...template, passed },
    );
  } catch (error) {
    onRefusal?.(error);
    return { ...template, isRefused: true };
  }
}

function withOptionsOf(current: Submission, template: JobTemplate): JobTemplate {
  const { scope, name, version, payload, timeoutMs, retryPolicy, metadata, passed } = template;
  const { keep, subject } = current;
  const { lifetimeMs } = retryPolicy === null ? current : template;

  return {
    scope, name, version, payload, timeoutMs, retryPolicy, metadata, passed, keep, subject, lifetimeMs,
    ...storedOptionsOf(current),
    ...limitKeysOf(current),
  }; // prettier-ignore
}

/** Whether two templates agree in all that `followedTemplate` can change. */
export function haveSameOptions(a: JobTemplate, b: JobTemplate): boolean {
  return optionsText(a) === optionsText(b);
}

function optionsText(template: JobTemplate): string {
  const { keep = 'everything', lifetimeMs, subject, isRefused } = template;
  return JSON.stringify([storedOptionsOf(template), limitKeysOf(template), keep, lifetimeMs, subject, isRefused]);
}
