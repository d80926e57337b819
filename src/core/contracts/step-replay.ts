/** The hooks of `drain({ replay: true })`, which suspends a job after each checkpoint. */
export interface StepReplay {
  /** Call when a step, page or wait is stored. */
  progressed(): void;
  /** The digests of the cursors that an iteration has had, kept across the replay's suspensions. */
  cursorsOf(name: string): Set<string>;
  /** Call before the handler receives the value of a step. Never settles if it has interrupted the handler. */
  afterStep(steps: ReplayedSteps): Promise<void>;
  /** Call before a step or page begins. May interrupt the handler. */
  beforeWork(steps: ReplayedSteps): Promise<void>;
}

/** The members of `StepSequence` that a replay uses. */
export interface ReplayedSteps {
  readonly inFlight: ReadonlyMap<{ readonly is: string }, Promise<unknown>>;
  readonly enclosing: { readonly is: string } | undefined;
  interrupt(): boolean;
}
