import { isRedone } from '../../../core/job/steps.ts';
import {
  InvalidOptionError,
  type Admin,
  type AnyDefinition,
  type Control,
  type JobKey,
  type JobSnapshot,
  type LimitControl,
  type QueueControl,
  type RepairOptions,
  type RunAgainResult,
} from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import { asCompensated } from '../queries/compensated.ts';
import { stepsOf } from '../queries/job.ts';
import { editedSubmission } from './edit-payload.ts';
import { maskOf } from './job-mask.ts';
import { Source, type Reader } from './reader.ts';

/** The calls that change the jobs of one scope. No answer holds a stored text. */
export type JobChanges = Pick<
  Control,
  'retry' | 'resurrect' | 'runNow' | 'cancel' | 'cancelWorkflow' | 'markSucceeded' | 'cancelAll' | 'purge'
> &
  ReturnType<typeof changesOfHidden> & {
    /** What an action checks before and after its change. */
    get(id: string): Promise<Pick<JobSnapshot, 'state' | 'revision' | 'finishedAt'> | null>;
    runAgain(...args: Parameters<Control['runAgain']>): Promise<{ answer: RunAgainResult['answer']; copy?: JobKey }>;
    readonly deadLetters: DeadLetterChanges;
    readonly recurring: Pick<Control['recurring'], 'pause' | 'resume'> & {
      runNow(...args: Parameters<Control['recurring']['runNow']>): Promise<JobKey | null>;
    };
  };

/** The calls that change the jobs of all scopes, and what has no scope. */
export interface SystemChanges {
  readonly admin: Pick<Admin, 'cancelAll'>;
  readonly deadLetters: DeadLetterChanges;
  readonly queues: Pick<QueueControl, 'pause' | 'resume' | 'limit'>;
  readonly limits: Pick<LimitControl, 'pause' | 'resume' | 'set'>;
}

type DeadLetterChanges = Pick<Control['deadLetters'], 'resurrect' | 'purge'>;

export interface Changes {
  /** @throws ScopeError */
  in(scope: string): JobChanges;
  /** @throws ScopeError */
  allScopes(): SystemChanges;
}

/** The counterpart of `shownTo()`: the API within a reader's scopes, without its reads. */
export function changesBy(reader: Reader, jobs: DashboardJobs): Changes {
  const source = new Source(reader, jobs);

  return {
    in: scope => ({ ...source.in(scope), ...changesOfHidden(reader, source.in(scope)) }),
    allScopes: () => source.allScopes(),
  };
}

interface SignalChoice {
  /** The step's position, counted from 1. */
  readonly number: number;
  /** Its `createdAt`. */
  readonly since: number;
}

interface Edit extends Omit<RepairOptions, 'repaired'> {
  /** Masked JSON, whose placeholders stand for the stored values. Null keeps the payload. */
  readonly payload: string | null;
  readonly definition: AnyDefinition | undefined;
}

/** The changes that need a text which their reader may not see. A step is identified by its position for that reason. */
function changesOfHidden(reader: Reader, jobs: Control) {
  return {
    /** Counts the jobs of its dependency graph that a parent's failure has cancelled. */
    cancelledDependents: async (id: string) => {
      const { jobs: family, isMore } = await jobs.family(id, { limit: 1000 });
      return {
        count: family.filter(job => job.id !== id && job.failureReason === 'cancelled_by_parent').length,
        isMore,
      };
    },

    /** The job is read after its steps, so that its revision vouches for their positions. */
    redo: async (id: string, numbers: readonly number[], revision: number, options: RepairOptions) => {
      const steps = await stepsOf(jobs, id);
      if ((await jobs.get(id))?.revision !== revision) return 'changed';

      const chosen = numbers.map(number => steps[number - 1]);
      if (!chosen.every(step => step?.isStored)) return 'no_step';

      const redo = chosen.map(step => step!.name);
      // `resurrect()` widens a name to its suffixes, which would repeat the effects of steps that nobody has selected.
      if (steps.some(step => step.isStored && !chosen.includes(step) && isRedone(step.name, redo))) {
        return 'redo_widens';
      }

      return jobs
        .resurrect(id, { ...options, redo })
        .catch(asCompensated)
        .catch(withoutValue);
    },

    /** @throws SignalRefusedError; InvalidOptionError for an invalid value */
    signal: async (id: string, { number, since }: SignalChoice, options: Parameters<Control['sendSignal']>[2]) => {
      const step = (await stepsOf(jobs, id))[number - 1];
      if (step?.kind !== 'signal' || step.createdAt.getTime() !== since) return 'changed';

      try {
        return await jobs.sendSignal(id, step.name, options);
      } catch (error) {
        if (!(error instanceof InvalidOptionError)) throw error;
        // The message quotes the name, perhaps cut off within a secret, where a mask would miss it.
        const text = error.message.replace(/(?<=signal|got) (['"`])(?:\\.|(?!\1)[^\\])*\1…?/g, '');
        const job = reader.mayReadPayloads ? await jobs.get(id, { payload: true }) : null;
        const message = job === null ? text : maskOf(reader, job).text(text);
        throw new InvalidOptionError(error.option, error.rule, undefined, { message });
      }
    },

    /**
     * Edits a waiting job with one `repair()` statement, because a crash between a cancellation and a retry would leave
     * it cancelled. A finished job is retried with the changes.
     *
     * @throws PayloadEditError
     */
    edit: async (id: string, revision: number, { payload, definition, ...others }: Edit) => {
      const job = await jobs.get(id, { payload: true });
      if (job?.revision !== revision) return 'not_found';

      const repaired = payload === null ? undefined : editedSubmission(reader, job, payload, definition);
      const options = { ...others, ...(repaired !== undefined && { repaired }) };
      return job.finishedAt === null ? jobs.repair(id, options) : jobs.resurrect(id, options).catch(asCompensated);
    },
  };
}

function withoutValue(error: unknown): never {
  if (!(error instanceof InvalidOptionError)) throw error;

  const { option, rule } = error;
  throw new InvalidOptionError(option, rule, undefined, { message: `\`${option}\` must ${rule}.` });
}
