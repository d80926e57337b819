import type { StageResult } from '../job/snapshot.ts';
import type { Submission } from '../job/submission.ts';
import type { LazyEm } from './executor-environment.ts';
import type { StoresSteps } from './step-store.ts';

/** What the built-in environments add to `ExecutorEnvironment` for handlers with steps. */
export interface StepEnvironment<Em> {
  /** Whether handlers run inside a test's transaction, where a failed statement can't be repeated. @default false */
  readonly isInTransaction?: boolean;
  /** Whether a step's transaction holds the connection that all other steps need. @default false */
  readonly hasOneConnection?: boolean;
  /** In a test's transaction: protects the handler's writes so far, as the commit of a checkpoint would. */
  keepWrites?(): Promise<void>;
  /**
   * Call once per attempt, before anything reads `lazy.em`.
   *
   * @param logFields identify the attempt in warnings
   */
  stepEntities(lazy: LazyEm<Em>, logFields: object): StepEntities<Em>;
  /** Whether calls on `given` use the EntityManager `transaction`, directly or through the current context. */
  resolvesTo(given: Em, transaction: Em): boolean;
}

/** Runs the steps of one attempt on the handler's EntityManager. */
export interface StepEntities<Em> {
  /**
   * Runs a `job.step()`, including its checkpoint.
   *
   * @param onLateFlush called if the step throws, and a later flush writes the changes that it has left
   */
  duringStep<T>(name: string, step: () => Promise<T>, onLateFlush: () => void): Promise<T>;
  changes(): StepChanges;
  /** Commits the unflushed changes with `checkpoint`. @returns the error, if a later flush can still write them */
  flush(
    transaction: Pick<StepTransaction<Em, void>, 'checkpoint' | 'signal'>,
  ): Promise<{ readonly error: unknown } | null>;
  /** Like `ExecutorEnvironment.transactional`, with `checkpoint` in place of `settle`. */
  transaction<T>(transaction: StepTransaction<Em, T>): Promise<T>;
  /** Call in the transaction of `job.transactional()`, before its callback. */
  beginCompleting(transaction: Em): Promise<void>;
  /** Ends the streams and transactions of a suspended handler. @returns whether it rolled one back */
  releaseConnections(): Promise<boolean>;
  /**
   * @returns whether an entity that has left the identity map has unflushed changes
   * @throws PermanentError if a stored step or page has lost a change
   */
  end(): boolean;
}

/**
 * The unflushed changes of a handler's entities:
 *
 * - `earlier`: all of them were made before the running steps began.
 * - `ready`: all of them were made by the running steps.
 * - `unready`: the steps' changes are mixed with earlier ones, or include an incomplete entity.
 * - `rolled_back`: they may be left over from a transaction or flush whose error the step has caught.
 * - `discarded`: a parallel transactional step has dropped them with its own.
 */
export type StepChanges = 'none' | 'earlier' | 'ready' | 'unready' | 'rolled_back' | 'discarded';

export interface StepTransaction<Em, T> {
  readonly name: string;
  /** Whether it is one of any number of pages, whose entities must not stay in memory. */
  readonly isPage: boolean;
  /** Called if a page commits although it may have changed an outside entity. */
  readonly onOutsideChange: () => void;
  /** Aborted when the transaction will not commit. */
  readonly signal: AbortSignal;
  readonly work: (em: Em) => Promise<T>;
  readonly checkpoint: (store: StoresSteps, result: T) => Promise<void>;
}

/** `jobs.stage()` for an array. */
export type Stage = (em: unknown, submissions: readonly Submission[]) => Promise<StageResult[]>;

export function runsSteps(environment: object): environment is StepEnvironment<unknown> {
  return 'stepEntities' in environment;
}
