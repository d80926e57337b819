// Types of `onFailure` and `job.failure`. Compiled by both type checks, never run.
import { z } from 'zod';
import { defineJob, type JobFailure, type JobOf } from '../../src/index.ts';
import { expectType } from './same-type.ts';

const byId = defineJob<{ id: string }>()({ name: 'by-id' });
const anything = defineJob({ name: 'anything', schema: z.unknown() });
const withDate = defineJob<{ at: Date }>()({ name: 'with-date' });
const withText = defineJob<{ at: string }>()({ name: 'with-text' });
const schema = z.object({ at: z.string().transform(text => new Date(text)) });

export function types(job: JobOf<typeof byId>): void {
  defineJob<{ id: string }>()({ name: 'same', onFailure: byId });
  defineJob<{ id: string; pages: number }>()({ name: 'more', onFailure: byId });
  defineJob<null>()({ name: 'any', onFailure: anything });
  // @ts-expect-error the id has another type
  defineJob<{ id: number }>()({ name: 'other', onFailure: byId });
  // @ts-expect-error the id may be missing
  defineJob<{ id?: string }>()({ name: 'less', onFailure: byId });
  // @ts-expect-error it takes a definition, not a function
  defineJob<{ id: string }>()({ name: 'callback', onFailure: () => {} });

  const parsed = defineJob({ name: 'input', schema, onFailure: withText });
  expectType<{ at: Date }>()(parsed.parse('{}'));
  // @ts-expect-error the stored payload is the schema's input, not its output
  defineJob({ name: 'output', schema, onFailure: withDate });

  defineJob({ name: 'result', schema, result: z.number(), onFailure: withText });
  // @ts-expect-error a result doesn't loosen the check
  defineJob({ name: 'result', schema, result: z.number(), onFailure: withDate });

  expectType<(JobFailure & { readonly idempotencyKey: string }) | null>()(job.failure);
}
