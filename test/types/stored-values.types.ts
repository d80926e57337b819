// The types of received values. Compiled by both type checks, never run.
import { defineJob, defineMessage, type FromJson, type Payload } from '../../src/index.ts';
import { expectType } from './same-type.ts';

interface Booking {
  id: bigint;
  at: Date;
  day?: Temporal.PlainDate;
  guests: Array<{ since: Date | null }>;
}
type Received = { id: bigint; at: string; day?: string; guests: Array<{ since: string | null }> };

const book = defineJob<Booking>()({ name: 'book', subject: ({ at }) => at.slice(0, 10) });
const booked = defineMessage<Booking>()({ name: 'booked', key: ({ at }) => at.slice(0, 10) });

expectType<Received>()({} as Payload<typeof book>);
expectType<Received>()(booked.parse(''));

type Lost = { a: Set<string>; b: Map<string, 1>; c: Response; d: URLSearchParams; e: Uint8Array };
expectType<Record<keyof Lost, never>>()({} as FromJson<Lost>);
expectType<[null, string]>()({} as FromJson<[void, Date]>);

type Json = string | number | boolean | null | Json[] | { [key: string]: Json };
expectType<Json>()({} as FromJson<Json>);

interface Tree {
  children: Tree[];
}
export const tree: Tree = defineJob<Tree>()({ name: 'tree' }).parse('');
