import { describeKey, InvalidOptionError, shown } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Signal, StepStore } from '../../core/contracts/step-store.ts';
import type { EventEmitter } from '../../core/events/event-stream.ts';
import { checkDefinition, type AnyDefinition } from '../../core/job/definition.ts';
import { brokenRule, validatedText, type ResultOption } from '../../core/job/result.ts';
import {
  checkedStepName,
  hasSteps,
  listedName,
  maxStepValueBytes,
  maxUnreadSignals,
  type SignalAnswer,
} from '../../core/job/steps.ts';

/** Stores a signal, and emits `signal_sent`. @throws InvalidOptionError if it would exceed a limit of the job */
export async function sendSignal(
  store: StepStore,
  events: EventEmitter,
  key: JobKey,
  signal: Signal,
): Promise<SignalAnswer> {
  const answer = await store.signal(key, signal);
  if (answer === 'too_many') {
    throw tooManySignals(key, signal);
  }
  if (answer === 'too_large') {
    throw tooLarge(key, signal);
  }

  if (answer === 'sent' && events.isHeard) {
    events.emit({ event: 'signal_sent', ...key, name: signal.definition, signal: signal.name });
  }
  return answer;
}

/** @throws InvalidOptionError unless the definition declares the signal, and the value matches its schema */
export function checkedSignal(definition: AnyDefinition, name: string, value: unknown = null): Signal {
  checkDefinition(definition);
  const listed = listedName(checkedStepName('name', name));
  const signals = hasSteps(definition) ? definition.signals : {};
  if (!Object.hasOwn(signals, listed)) {
    const declared = Object.keys(signals).map(shown).join(', ') || 'none';
    throw new InvalidOptionError('name', `be one of the \`signals\` of ${definition.name} (${declared})`, name);
  }

  return { definition: definition.name, name, value: valueText(name, value, signals[listed]!) };
}

/** The error omits the value, which may be personal data. */
function valueText(name: string, value: unknown, schema: ResultOption): string {
  try {
    return validatedText(value, schema);
  } catch (error) {
    const problem = brokenRule(error, 'value');
    throw new InvalidOptionError('value', "be JSON that matches the signal's schema", undefined, {
      message: `Invalid value of the signal ${shown(name)}: ${problem}.`,
    });
  }
}

function tooManySignals(key: JobKey, { name }: Signal): InvalidOptionError {
  const max = maxUnreadSignals.toLocaleString('en');
  const message =
    `The signal ${shown(name)} was not sent: job ${describeKey(key)} has ${max} unread signals. ` +
    'For a stream of data, store rows and send one signal, or enqueue a job for each item.';

  return new InvalidOptionError('id', `name a job with fewer than ${max} unread signals`, key.id, { message });
}

function tooLarge(key: JobKey, { name }: Signal): InvalidOptionError {
  const max = maxStepValueBytes.toLocaleString('en');
  const message =
    `The signal ${shown(name)} was not sent: the steps and signals of job ${describeKey(key)} would exceed ` +
    `${max} bytes. Store large data elsewhere, and send its id.`;

  return new InvalidOptionError('value', `fit in the job's ${max} bytes of values`, undefined, { message });
}
