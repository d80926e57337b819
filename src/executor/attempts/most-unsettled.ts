/**
 * The maximum number of outcomes waiting to be stored. At the limit, no more jobs start, because a crash would lose
 * these outcomes. The limit scales with the concurrency.
 */
export function mostUnsettled(concurrency: number): number {
  return Math.min(Math.max(200, 2 * concurrency), 2000);
}
