/** Something that keeps a running executor from doing part of its work, as reported by that executor. */
export interface ExecutorProblem {
  /** Stable, such as `claim_failed` or `pruning_suspended`. Later versions may add codes. */
  readonly code: string;
  /** Human-readable; may change between versions. */
  readonly message: string;
}
