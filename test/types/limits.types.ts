// Types of the `limit` option. Compiled by both type checks, never run.
import { z } from 'zod';
import { defineJob, type JobSnapshot, type LimitOptions } from '../../src/index.ts';
import { expectType } from './same-type.ts';

const schema = z.object({ shop: z.string(), at: z.string().transform(text => new Date(text)) });
type Parsed = { shop: string; at: Date };
type Shop = { shop: string };
const perShop: LimitOptions<Shop> = { key: ({ shop }) => shop, rate: { max: 40, per: '1m' } };

export function types(job: JobSnapshot): void {
  defineJob({ name: 'a', schema, limit: { key: payload => (expectType<Parsed>()(payload), null) } });
  defineJob({ name: 'a', schema, result: true, limit: { key: payload => (expectType<Parsed>()(payload), null) } });
  defineJob<Shop>()({ name: 'a', limit: { key: payload => (expectType<Shop>()(payload), null) } });
  defineJob<Shop>()({ name: 'a', result: true, limit: { key: payload => (expectType<Shop>()(payload), null) } });
  defineJob<Shop, 1>()({ name: 'a', result: true, limit: { key: payload => (expectType<Shop>()(payload), null) } });
  defineJob.withDefaults({})({ name: 'a', limit: { key: ({ at }) => at.toISOString() }, schema });

  expectType<Parsed>()(defineJob({ name: 'shared', schema, limit: perShop }).parse('{}'));
  // @ts-expect-error the payload has no shop
  defineJob<{ id: string }>()({ name: 'a', limit: perShop });
  // @ts-expect-error the key is a string
  defineJob<{ id: number }>()({ name: 'a', limit: { key: ({ id }) => id } });
  // @ts-expect-error null means no key; undefined is a mistake
  defineJob<{ id?: string }>()({ name: 'a', limit: { key: ({ id }) => id } });
  // @ts-expect-error the key is computed synchronously
  defineJob<Shop>()({ name: 'a', limit: { key: async ({ shop }) => shop } });
  // @ts-expect-error a rate needs its period
  defineJob<Shop>()({ name: 'a', limit: { rate: { max: 1 } } });
  // @ts-expect-error a limit depends on the payload type
  defineJob.withDefaults({ limit: { concurrency: 1 } });

  expectType<string | undefined>()(job.limitKey);
}
