import type { Attempt } from '../../core/contracts/attempt.ts';
import type { Store } from '../../core/contracts/store.ts';
import { cancelRows, convertedRow } from '../../core/job/cancel-job.ts';
import { parseStored } from '../../core/job/conversions.ts';
import type { AnyDefinition } from '../../core/job/definition.ts';
import { hasSteps, listedName, type StoredStep, type WithSteps } from '../../core/job/steps.ts';
import { serves } from '../../core/monitoring/unserved-jobs.ts';
import type { HandlerList } from './handler-list.ts';
import { StepHistory } from '../steps/step-history.ts';

interface Parts<Em> {
  readonly store: Store;
  readonly handlers: HandlerList<Em>;
}

/** Whether `admitConversion` must decide. A job has no steps before its first attempt. */
export function needsAdmission<Em>(handlers: HandlerList<Em>, attempt: Attempt): boolean {
  const converter = handlers.converterOf(attempt);
  // A plain job may have begun as a workflow in a release that was rolled back. A workflow checks its steps itself.
  if (converter === undefined) return attempt.attempt > 1 && !hasSteps(handlers.of(attempt).definition);

  return attempt.attempt > 1 || (hasSteps(converter.definition) && handlers.of(attempt) === converter);
}

/**
 * Keeps the steps of a job with one definition. A workflow that begins under a conversion stores that definition as a
 * step, which every other definition and release refuses as unlisted.
 *
 * @returns why the job must wait for another process; null if `handlers.of(attempt)` may run it
 */
export async function admitConversion<Em>({ store, handlers }: Parts<Em>, attempt: Attempt): Promise<string | null> {
  const converter = handlers.converterOf(attempt);
  const { definition } = converter ?? handlers.of(attempt);
  const steps = await (hasSteps(definition) ? store.steps.history(attempt) : store.steps.historyIfReadable(attempt));
  const begunBy = steps.find(({ name }) => name === cancelRows.converted)?.value;
  const own = `${attempt.name}@${attempt.version}`;

  if (converter && begunBy === convertedRow(definition).value) {
    handlers.assign(attempt, converter);
    return null;
  }
  if (begunBy !== undefined) return `It began as ${begunBy}. Keep that definition's handler, and its \`from\`.`;
  if (handlers.of(attempt) !== converter) return null;
  if (steps.some(({ state }) => state !== 'sent')) return `It has steps of ${own}, so it needs that version's handler.`;

  return hasSteps(definition) ? begin(store, attempt, definition, steps) : null;
}

async function begin(
  store: Store,
  attempt: Attempt,
  definition: AnyDefinition & WithSteps,
  sent: readonly StoredStep[],
) {
  const own = `${attempt.name}@${attempt.version}`;
  const history = new StepHistory(definition);
  const isReadable = (signal: StoredStep) => {
    return Object.hasOwn(definition.signals, listedName(signal.name)) && succeeds(() => history.signalValueOf(signal));
  };
  if (!sent.every(each => each.name.startsWith(':') || isReadable(each))) {
    return `It has a signal that only ${own} can read, so it needs that version's handler.`;
  }

  // That handler may be a plain job's in version 1.6, which reads no steps, and would repeat the work of a suspended workflow.
  const executors = await store.executors({ onlyActive: true, skipsRunning: true });
  const handlesItself = ({ queues, definitions }: (typeof executors)[number]) => {
    return serves({ queues, definitions: definitions?.filter(each => !each.isConverted) ?? [] }, attempt);
  };
  if (executors.some(handlesItself)) return `Another executor has the handler of ${own}.`;

  // The attempt reports a refused payload, which must stay available to other definitions.
  if (!succeeds(() => parseStored(definition, attempt))) return null;

  return (await store.steps.checkpoint(attempt, convertedRow(definition))) === false ? 'It could not begin.' : null;
}

function succeeds(work: () => unknown): boolean {
  try {
    work();
    return true;
  } catch {
    return false;
  }
}
