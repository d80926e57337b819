import { compareTexts } from '../../../core/basics/text.ts';
import type { NewJobRow } from '../../sql/job-row.ts';

/** Limits per statement on jobs, payload characters and dependency rows. */
const maxRows = 1000;
const maxCharacters = 16_000_000;
const maxDependencies = 5000;

interface WithRow {
  readonly row: NewJobRow;
}

interface Child {
  readonly submission: { readonly after: readonly string[] };
}

interface Sized {
  readonly row: Pick<NewJobRow, 'payload'>;
}

/**
 * Splits a batch into insert statements. A unique key appears at most once per statement, so that the first job in the
 * batch with that key gets it. Rows are sorted by unique key hash, scope hash and id across the statements, because two
 * batches in opposite orders would deadlock.
 */
export function* insertsOf<I extends WithRow>(items: readonly I[]): Generator<I[]> {
  for (const layer of layersOf(items)) {
    yield* chunksOf(layer.sort(byLockOrder));
  }
}

/** Splits jobs into statements by their number and the size of their payloads. */
export function chunksOf<I extends Sized>(items: readonly I[]): Generator<I[]> {
  return chunksBy(items, ({ row }) => row.payload.length, maxCharacters);
}

/** Like `chunksOf`, for jobs that have no row of their own. */
export function payloadChunksOf<I extends Sized['row']>(jobs: readonly I[]): Generator<I[]> {
  return chunksBy(jobs, ({ payload }) => payload.length, maxCharacters);
}

/** Splits awaiting jobs into statements by the number of jobs and of their parents. */
export function childChunksOf<I extends Child>(items: readonly I[]): Generator<I[]> {
  return chunksBy(items, ({ submission }) => submission.after.length, maxDependencies);
}

function* chunksBy<I>(items: readonly I[], weightOf: (item: I) => number, maxWeight: number): Generator<I[]> {
  let chunk: I[] = [];
  let total = 0;

  for (const item of items) {
    const weight = weightOf(item);
    if (chunk.length === maxRows || (chunk.length > 0 && total + weight > maxWeight)) {
      yield chunk;
      chunk = [];
      total = 0;
    }
    chunk.push(item);
    total += weight;
  }

  if (chunk.length > 0) {
    yield chunk;
  }
}

/** Groups items into layers: the first item of every unique key, the second item of every key, and so on. */
function layersOf<I extends WithRow>(items: readonly I[]): I[][] {
  const depths = new Map<string, number>();
  const layers: I[][] = [];

  for (const item of items) {
    const { unique_hash: hash } = item.row;
    const depth = hash === null ? 0 : (depths.get(hash) ?? 0);
    if (hash !== null) {
      depths.set(hash, depth + 1);
    }
    (layers[depth] ??= []).push(item);
  }

  return layers;
}

function byLockOrder({ row: a }: WithRow, { row: b }: WithRow): number {
  return (
    compareTexts(a.unique_hash ?? '', b.unique_hash ?? '') ||
    compareTexts(a.scope_hash, b.scope_hash) ||
    compareTexts(a.id, b.id)
  );
}
