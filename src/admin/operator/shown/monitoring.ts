import { activeExecutors } from '../../../core/internal-api/keys.ts';
import type {
  ExecutorProblem,
  ExecutorSnapshot,
  Health,
  LimitControl,
  Overview,
  OverviewOptions,
  Problem,
  UnknownJobs,
} from '../../../index.ts';
import type { RecurringPageOptions } from '../../recurring.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { withShownGroups, type GroupOptions, type ShownGroups } from './groups.ts';
import { masksOf, plainMask } from './job-mask.ts';
import { asShown, ScopeError, type Reader, type Shown, type Source } from './reader.ts';

type ShownProblem =
  | Exclude<Problem, { code: 'jobs_failed' }>
  | (Omit<Extract<Problem, { code: 'jobs_failed' }>, 'groups'> & Pick<ShownGroups, 'groups'>);

export type ShownOverview = Shown<Omit<Overview, 'problems'> & { readonly problems: readonly ShownProblem[] }>;

/** The reads about the whole system. Those that pass their result on return only names, states, counts and times. */
export function monitoringReads(source: Source) {
  const { reader } = source;
  const admin = () => source.allScopes().admin;

  return {
    overview: async (options: OverviewOptions = {}, groups: GroupOptions = {}) => {
      return shownOverview(source, await admin().overview({ ...options, ...withShownGroups(source, groups) }));
    },
    executors: async (options?: { readonly all?: boolean }) => {
      return (await admin().executors(options)).map(executor => shownExecutor(reader, executor));
    },
    /** The jobs and schedules that none of the active executors handles. Passing these saves a statement. */
    unserved: (executors?: readonly ExecutorSnapshot[]) => {
      const unknown: (read: object) => Promise<UnknownJobs[]> = admin().unknown.bind(admin());
      return unknown({ [activeExecutors]: executors });
    },
    health: async () => shownHealth(reader, await source.allScopes().health()),
    lag: () => admin().lag(),
    lanes: () => admin().lanes(),
    running: async () => (await admin().counts({ states: ['running'] })).details,
    statistics: () => admin().statistics(),
    queues: () => source.allScopes().queues.list(),
    /** The keys aren't masked: they belong to no single payload, and an action needs the whole key. */
    limitKeys: async (options?: Parameters<LimitControl['list']>[0]) => {
      if (!reader.mayReadPayloads) throw new ScopeError(null);
      return source.allScopes().limits.list(options);
    },
    /** One page of all schedules, or all schedules of one scope. A schedule's snapshot has no payload. */
    recurring: async (scope: string | null, page: RecurringPageOptions = {}) => {
      const { occurrences } = page;
      return scope === null
        ? admin().recurring(page)
        : { recurring: await source.in(scope).recurring.list({ occurrences }), next: null };
    },
  };
}

async function shownOverview(source: Source, overview: Overview): Promise<ShownOverview> {
  const { lanes, settings, limitKeys } = overview;
  const maskFor = await masksOf(
    source,
    overview.problems.filter(problem => problem.code === 'key_blocked'),
  );
  const problems: ShownProblem[] = [];
  for (const problem of overview.problems) {
    problems.push(
      problem.code === 'key_blocked'
        ? { ...problem, key: maskFor(problem).text(problem.key) }
        : await shownTrouble(source, problem),
    );
  }
  const executors = overview.executors.map(executor => shownExecutor(source.reader, executor));

  return asShown({ problems, executors, lanes, settings, ...(limitKeys && { limitKeys }) });
}

/** Names every code, so that a new problem compiles only after somebody has decided how it is shown. */
async function shownTrouble(source: Source, problem: Exclude<Problem, { code: 'key_blocked' }>): Promise<ShownProblem> {
  const { reader } = source;

  switch (problem.code) {
    case 'lease_expired':
    case 'executor_unhealthy':
      return { ...problem, executor: shownExecutor(reader, problem.executor) };
    case 'messaging_unhealthy': {
      const executors = problem.executors.map(executor => shownExecutor(reader, executor));
      return { ...problem, problem: shownProblem(reader, problem.problem), executors };
    }
    case 'messages_held':
    case 'messages_stalled':
      // Only a message's content tells which part of its key is secret, so the message reads supply the key.
      return { ...problem, keys: problem.keys.map(held => ({ ...held, key: mask })) };
    case 'jobs_failed':
      // `withShownGroups()` has supplied its groups.
      return problem as ShownProblem;
    case 'schema_missing':
    case 'database_silent':
    case 'jobs_orphaned':
    case 'jobs_unserved':
    case 'recurring_unserved':
    case 'recurring_overdue':
    case 'queue_late':
    case 'queue_stalled':
    case 'messages_late':
    case 'messages_stopped':
    case 'messages_stuck':
    case 'messages_dead_lettered':
      return problem;
  }
}

/** Only a failed check of the storage quotes an error. The texts of the other checks are fixed. */
function shownHealth(reader: Reader, health: Health): Shown<Health> {
  const { storage, executors } = health.checks;
  const problem = storage.problem && plainMask(reader).error(storage.problem);
  const active = executors.active.map(executor => shownExecutor(reader, executor));

  return asShown({
    ...health,
    checks: { ...health.checks, storage: { ...storage, problem }, executors: { ...executors, active } },
  });
}

function shownExecutor<Executor extends Pick<ExecutorSnapshot, 'problems'>>(
  reader: Reader,
  executor: Executor,
): Shown<Executor> {
  const problems = executor.problems?.map(problem => shownProblem(reader, problem));
  return asShown({ ...executor, ...(problems && { problems }) });
}

/**
 * The problems whose messages hold only counts, configured names, and an error's class and code, as do those of
 * failing loops (`*_failed`). `consumer_blocked` may quote a broker's error, and a later version's problem anything.
 */
const plainProblems = new Set([
  'cancel_ignored', 'consumer_disconnected', 'consumer_full', 'consumer_paused', 'consumer_stalled',
  'crash_suspects_waiting', 'database_silent', 'definition_suspended', 'payload_refused', 'pruning_suspended',
  'relay_failing', 'schedule_broken', 'slots_stalled', 'workflow_unknown',
]); // prettier-ignore

export function shownProblem(reader: Reader, { code, message }: ExecutorProblem): ExecutorProblem {
  if (reader.mayReadPayloads) {
    return { code, message: plainMask(reader).text(message) };
  }

  const isPlain = plainProblems.has(code) || code.endsWith('_failed');
  return { code, message: isPlain ? message : 'See the log of its process.' };
}
