import type { JobKey } from '../../../core/basics/job-key.ts';
import { UpdateRefusedError } from '../../../core/contracts/control-errors.ts';
import type { DueLane } from '../../../core/contracts/due-lane.ts';
import type { Signal } from '../../../core/contracts/step-store.ts';
import type { JobState } from '../../../core/job/states.ts';
import type { SignalAnswer, StepKind, StepState } from '../../../core/job/steps/step.ts';
import { lanesToPollFor } from '../../../core/stores/due-lanes.ts';
import { dueHint } from '../../../core/stores/notification-channel.ts';
import { exceededLimit, signalRefusal, type SignalLimit, type StepUsage } from '../../../core/job/steps/step-rules.ts';
import { hashedKey } from '../../sql/job-row.ts';
import type { Row, Run } from '../../sql/session.ts';
import { sql } from '../../sql/statement.ts';
import { deliverSignal, insertSignal, readRecipient } from '../../sql/steps/signal-rows.ts';
import { wakeJob } from '../../sql/steps/wake-job.ts';
import type { StoreDeps } from '../store-deps.ts';
import { withIdleTimeout } from '../with-idle-timeout.ts';

interface Recipient extends Row {
  readonly name: string;
  readonly state: JobState;
  readonly step_kind: StepKind | null;
  readonly step_state: StepState;
  readonly step_value: string | null;
}

type WokenJob = Row & Pick<DueLane, 'queue' | 'name' | 'version'>;

interface Outcome {
  readonly answer: SignalAnswer | SignalLimit;
  readonly woken?: readonly WokenJob[];
}

/** A step goes from missing to open to closed, so only a resurrection can make a signal lose more than two races. */
const maxTries = 5;

/** Implements `StepStore.signal`. */
export async function sendSignal(deps: StoreDeps, key: JobKey, signal: Signal): Promise<Outcome['answer']> {
  const { session, dialect, hints } = deps;
  const { answer, woken = [] } = await withIdleTimeout(session, dialect, async run => {
    if (dialect.hasOneWriter) {
      // Take the write lock: a transaction that reads first can't write once another process has written.
      await run(sql`delete from ${session.tables.step} where 1 = 0`);
    }

    for (let tries = 0; tries < maxTries; tries++) {
      const outcome = await trySignal(deps, run, key, signal);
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
 * @returns null if the step has changed since it was read
 */
async function trySignal(deps: StoreDeps, run: Run, key: JobKey, signal: Signal): Promise<Outcome | null> {
  const { tables } = deps.session;
  const [scopeHash, jobId] = hashedKey(key);
  const [job] = (await run(readRecipient(tables, deps.dialect, [scopeHash, jobId], signal.name))) as Recipient[];
  const step = job?.step_kind
    ? { name: signal.name, kind: job.step_kind, state: job.step_state, value: job.step_value }
    : undefined;

  const refusal =
    signalRefusal(job, step, signal.definition) ?? exceededLimit(usageOf(job!), signal.value, step !== undefined);
  if (refusal !== null) {
    return { answer: refusal };
  }

  const stepKey = { scopeHash, jobId, jobCreatedAt: Number(job!.created_at), name: signal.name };
  const now = deps.creationClock.next();
  if (step === undefined) {
    return (await run(insertSignal(tables, stepKey, signal.value, now))).length > 0 ? { answer: 'sent' } : null;
  }

  const woken = (await run(wakeJob(tables, stepKey, deps.clock.now(), sql``))) as WokenJob[];
  const isSent = woken.length > 0 && (await run(deliverSignal(tables, stepKey, signal.value, now))).length > 0;
  return isSent ? { answer: 'sent', woken } : null;
}

function usageOf(job: Recipient): StepUsage {
  return { unreadSignals: Number(job.unread), unreadBytes: Number(job.unread_bytes), bytes: Number(job.bytes) };
}
