import type { JobKey } from '../../../core/basics/job-key.ts';
import { UpdateRefusedError } from '../../../core/contracts/control-errors.ts';
import type { DueLane } from '../../../core/contracts/due-lane.ts';
import type { Signal } from '../../../core/contracts/step-store.ts';
import type { SignalAnswer } from '../../../core/job/steps/step.ts';
import { lanesToPollFor } from '../../../core/stores/due-lanes.ts';
import { dueHint } from '../../../core/stores/notification-channel.ts';
import { exceededLimit, signalRefusal, type SignalLimit, type StepUsage } from '../../../core/job/steps/step-rules.ts';
import { hashedKey } from '../../sql/job-row.ts';
import { sql, type Row, type Run } from '../../sql/statement.ts';
import { deliverSignal, insertSignal, wakeJob } from '../../sql/signals.ts';
import type { StoreDeps } from '../store-deps.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';
import { RecipientReader, type Recipient, type RecipientPart } from './recipient-reader.ts';

type WokenJob = Row & Pick<DueLane, 'queue' | 'name' | 'version'>;

interface Outcome {
  readonly answer: SignalAnswer | SignalLimit;
  readonly woken?: readonly WokenJob[];
}

/**
 * A step goes from missing to open to closed, so only a resurrection can make a signal lose more than two races. With
 * an old snapshot, each of the three parts may take one more try.
 */
const maxTries = 5;

/** What each refusal is based on. */
const basisOf: Readonly<Record<Exclude<Outcome['answer'], 'sent'>, RecipientPart>> = {
  not_found: 'job',
  finished: 'job',
  already_sent: 'step',
  timed_out: 'step',
  too_many: 'usage',
  too_large: 'usage',
};

/** Implements `StepStore.signal`. */
export async function sendSignal(deps: StoreDeps, key: JobKey, signal: Signal): Promise<Outcome['answer']> {
  const { session, dialect, hints } = deps;
  const { answer, woken = [] } = await withIdleTimeout(session, dialect, async run => {
    if (dialect.hasOneWriter) {
      // Take the write lock: a transaction that reads first can't write once another process has written.
      await run(sql`delete from ${session.tables.step} where 1 = 0`);
    }

    const reader = new RecipientReader(run, session.tables, dialect);
    for (let tries = 0; tries < maxTries; tries++) {
      const outcome = await trySignal(deps, run, reader, key, signal);
      if (outcome !== null) {
        return outcome;
      }
    }
    throw new UpdateRefusedError(key);
  });

  // The settlement of a running job notifies by itself.
  const queued = woken.filter(({ state }) => state === 'queued');
  if (queued.length > 0) {
    hints.send(dueHint(lanesToPollFor(queued)));
  }

  return answer;
}

/**
 * Locks the job only if it waits for the signal. Otherwise it may be in a transactional step, which locks the job last,
 * and the two transactions could deadlock over a row of the application. Like a checkpoint, it locks the job before the
 * step.
 *
 * @returns null if the step has changed since it was read, or may have
 */
async function trySignal(
  deps: StoreDeps,
  run: Run,
  reader: RecipientReader,
  key: JobKey,
  signal: Signal,
): Promise<Outcome | null> {
  const { tables } = deps.session;
  const [scopeHash, jobId] = hashedKey(key);
  const job = await reader.read([scopeHash, jobId], signal.name);
  const step = job?.step_kind
    ? { name: signal.name, kind: job.step_kind, state: job.step_state, value: job.step_value }
    : undefined;

  const refusal =
    signalRefusal(job, step, signal.definition) ?? exceededLimit(usageOf(job!), signal.value, step !== undefined);
  if (refusal !== null) {
    return reader.doubt(basisOf[refusal]) ? null : { answer: refusal };
  }

  const stepKey = { scopeHash, jobId, jobCreatedAt: Number(job!.created_at), name: signal.name };
  const now = deps.creationClock.next();
  if (step === undefined) {
    if ((await run(insertSignal(tables, stepKey, signal.value, now))).length > 0) {
      return { answer: 'sent' };
    }
    reader.doubt('step');
    return null;
  }
  if (reader.doubt('job', 'step')) {
    return null;
  }

  const woken = (await run(wakeJob(tables, stepKey, deps.clock.now(), run.currentRead))) as WokenJob[];
  const isSent = woken.length > 0 && (await run(deliverSignal(tables, stepKey, signal.value, now))).length > 0;
  return isSent ? { answer: 'sent', woken } : null;
}

function usageOf(job: Recipient): StepUsage {
  return { unreadSignals: Number(job.unread), unreadBytes: Number(job.unread_bytes), bytes: Number(job.bytes) };
}
