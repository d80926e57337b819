// Prints the error for each oversize submission. Serializing any of them whole would exhaust a small heap.
import { defineJob } from '../../src/core/job/define-job.ts';

const job = defineJob<unknown>()({ name: 'job' });
const text = 'x'.repeat(100_000);
const buffer = Buffer.alloc(100_000_000);
const nested = (depth: number, wrap: (inner: unknown) => unknown) => Array.from({ length: depth }).reduce(wrap, 1);

const cases = {
  string: () => job.create('\n'.repeat(150_000_000)),
  buffer: () => job.create({ file: buffer }),
  bufferInArray: () => job.create({ files: [buffer] }),
  bufferAlone: () => job.create(buffer),
  sharedString: () => job.create(Array(5000).fill({ text })),
  sharedSubtree: () => job.create(nested(40, inner => ({ left: inner, right: inner }))),
  json: () => job.createFromJson(`[${'{},'.repeat(10_000_000)}1]`),
  nesting: () => job.create(nested(100_000, inner => [inner])),
  metadata: () => job.create(1, { metadata: { ...Array<string>(5000).fill(text) } as never }),
};

console.log(JSON.stringify(cases, (_, value) => (typeof value === 'function' ? errorOf(value) : value)));

function errorOf(create: () => unknown): string {
  try {
    create();
    return 'accepted';
  } catch (error) {
    return (error as Error).message;
  }
}
