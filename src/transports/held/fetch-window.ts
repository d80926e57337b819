import type { FetchWindow } from '../source.ts';

/** Equal to NATS JetStream's default `max_ack_pending`, which all processes of a durable consumer share. */
const maxHeld = 1000;
/** Every fetched message is kept from other processes, and a crash counts towards its delivery limit. */
const defaultBatches = 5;
/**
 * `BatchCollector` starts up to two batches at once, however small they are (`eagerBatches`). The window needs room for
 * a third, which can fill while those run.
 */
const fewestBatches = 3;

export function fetchWindowFor(concurrency: number, batchSize = 1, isConcurrencyExplicit = false): FetchWindow {
  if (batchSize === 1) {
    return { size: 2 * concurrency, refill: concurrency, maxHeld, batchSize };
  }

  const wanted = isConcurrencyExplicit ? concurrency + 1 : defaultBatches;
  const batches = Math.max(Math.min(wanted, Math.floor(maxHeld / 2 / batchSize)), fewestBatches);
  const size = Math.max(batches * batchSize, 2 * concurrency);

  return { size, refill: Math.max(batchSize, concurrency), maxHeld: Math.max(maxHeld, 2 * size), batchSize };
}
