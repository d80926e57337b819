import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { ExecutorEnvironment } from '../../core/contracts/executor-environment.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { runsSteps, type Stage } from '../../core/contracts/step-environment.ts';
import { storesSteps } from '../../core/contracts/step-store.ts';
import { hasSteps } from '../../core/job/steps.ts';
import type { StepParts } from '../steps/step-parts.ts';
import type { HandlerList } from './handler-list.ts';

/** `StepParts` as any host provides them, also one with a custom store. */
export interface HostStepParts<Em> extends Omit<StepParts, 'store' | 'environment' | 'stage'> {
  readonly store: JobStore;
  readonly environment: ExecutorEnvironment<Em>;
  readonly stage?: Stage;
  readonly handlers: HandlerList<Em>;
}

/** Null if no handler has steps. @throws InvalidOptionError if one has, and the store can't hold them */
export function stepPartsOf<Em>(parts: HostStepParts<Em>): StepParts | null {
  const { store, environment, stage, clock, events, logger, telemetry, stopping } = parts;
  const { handlers } = parts;
  const name = handlers.definitions.find(each => hasSteps(handlers.of(each).definition))?.name;
  if (name === undefined) {
    return null;
  }
  if (!storesSteps(store) || !runsSteps(environment) || stage === undefined) {
    throw new InvalidOptionError('steps', 'be omitted with a custom store', name, {
      message: `The definition "${name}" has \`steps\` or \`signals\`, which a custom store doesn't support. Use \`Jobs\` or \`MemoryJobs\`.`,
    });
  }

  return { store, environment, stage, clock, events, logger, telemetry, stopping };
}
