import type { ShownGroup, ShownOverview } from '../../admin/operator/shown/shown-to.ts';
import type { Lane } from '../../index.ts';
import { heldKeysIn } from '../../admin/operator/queries/held-keys.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';
import { exitCodes } from '../cli-error.ts';
import { parseTime } from '../options/parse-time.ts';
import { databaseLabel, formatCount, formatDuration, formatNumber, formatTime, shellQuote } from '../output/format.ts';
import type { Cell } from '../output/printer.ts';
import { styled } from '../output/span.ts';
import { rejectExtraArgs, type Command, type Invocation } from './command.ts';
import { groupKey } from './failure-group.ts';
import { printHeldKeys } from './held-keys.ts';
import { hasUnfinished, inboxReport, printGroupCommands, printInboxCounts, printReplays } from './inbox-report.ts';
import { nameOf } from './job-table.ts';
import { queueColumns, queueSummaries, queueRow, type QueueSummary } from './queue-summaries.ts';

type Problem = ShownOverview['problems'][number];

const maxGroups = 5;

export const status: Command = {
  name: 'status',
  summary: 'Shows the problems that need attention and the load of each queue.',
  options: { since: { value: 'TIME', summary: 'Reports failures since this time: 30m, 2h, 13:40. Default: 1d.' } },
  examples: ['status', 'status --since 1h'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const { shown, values, terminal } = invocation;
    // Query this first: it throws if the tables are missing, which has its own exit code.
    const queues = await queueSummaries(shown);
    const failedSince = parseTime('since', values.text('since') ?? '1d', terminal.now());
    const overview = await shown.overview({ failedSince });
    const { inbox, hasTimedOut } = await inboxReport(invocation, {}, maxGroups);
    const held = await shown.messages().heldKeysOf(heldKeysIn(overview.problems), maxGroups);
    const isHealthy = overview.problems.length === 0;

    if (invocation.isJson) {
      invocation.stdout.json({
        status: isHealthy ? 'ok' : 'needs_you',
        ...(await jsonReport(invocation, overview, queues)),
        inbox,
        ...(held.count > 0 && { held }),
      });
    } else {
      const problems = await Promise.all(overview.problems.map(problem => recounted(invocation, problem, failedSince)));
      printStatus(
        invocation,
        { ...overview, problems },
        queues,
        hasTimedOut || (inbox !== null && hasUnfinished(inbox)),
      );
      if (inbox !== null) {
        printInboxCounts(invocation, inbox);
        printGroupCommands(invocation, inbox);
        printReplays(invocation, inbox);
      }
      printHeldKeys(invocation, held);
    }
    return isHealthy ? exitCodes.ok : exitCodes.problemFound;
  },
};

async function jsonReport({ shown }: Invocation, { problems }: ShownOverview, queues: readonly QueueSummary[]) {
  const failed = problems.find(problem => problem.code === 'jobs_failed');

  return {
    health: await shown.health(),
    queues,
    unknown: await shown.unserved(),
    failed: failed?.groups ?? [],
    hasMoreFailed: failed?.isMore ?? false,
    outbox: await shown.messages().outboxCounts(),
  };
}

/** A problem's own count ends at 100, which doesn't show how large an incident is. */
async function recounted({ shown }: Invocation, problem: Problem, since: Date): Promise<Problem> {
  if (problem.code !== 'messages_dead_lettered' || !problem.isMore) return problem;

  const found = await nullIfTooSlow(shown.messages().groups({ since }, { limit: 0 }));
  if (found === null) return problem;

  const { count } = found.total;
  return count > problem.count ? { ...problem, count, isMore: found.searchedTo !== null } : problem;
}

/** What is wrong, details, and the command to run next. */
type Finding = readonly [Cell, Cell, Cell];

function findingsOf(problem: Problem, now: number): Finding[] {
  switch (problem.code) {
    case 'schema_missing':
      return [[problem.message, '', '→ doctor']];
    case 'lease_expired': {
      const { name, host } = problem.executor;
      return [
        [`An executor's lease expired ${formatDuration(problem.expiredMs)} ago`, `${name} on ${host}`, '→ doctor'],
      ];
    }
    case 'executor_unhealthy': {
      const { name, host, problems = [] } = problem.executor;
      return problems.map(({ code, message }) => [`${name} on ${host} reports ${code}`, message, '→ check its log']);
    }
    case 'database_silent':
      return [['Connections to the database are silent', 'statements get no answer', '→ doctor']];
    case 'jobs_orphaned': {
      const jobs = formatCount(problem.count, 'running job', problem.isMore);
      return [[`${jobs} without an active executor`, 'start an executor to recover them', '→ list --state running']];
    }
    case 'jobs_unserved':
      return unservedFindings(problem.lanes);
    case 'recurring_unserved':
      return problem.lanes.map(lane => [
        `No executor handles ${formatCount(lane.schedules!, 'schedule')} of ${nameOf(lane)}`,
        lane.isRefused ? 'the definition refuses the payload' : `queue ${lane.queue}`,
        '→ recurring',
      ]);
    case 'recurring_overdue':
      return [[`A recurring job is ${formatDuration(problem.overdueMs)} overdue`, problem.id, '→ recurring']];
    case 'queue_late':
    case 'queue_stalled': {
      const { code, queue, lagMs } = problem;
      const detail = code === 'queue_stalled' ? 'its executors are idle' : '';
      return [[`Queue ${queue} is ${formatDuration(lagMs)} behind`, detail, `→ list --queue ${shellQuote(queue)}`]];
    }
    case 'key_blocked': {
      const { key, scope, id, waiting, since } = problem;
      const job = `${shellQuote(id)}${scope === '' ? '' : ` --scope ${shellQuote(scope)}`}`;
      const detail = `since ${formatTime(since, now)}, ${formatCount(waiting.count, 'job', waiting.isMore)} waiting`;
      return [
        [`An interrupted job blocks the ordered key ${shellQuote(key)}`, detail, `→ show ${job}`],
        ['', 'to retry it', `→ retry ${job}`],
        ['', 'to skip it', `→ cancel ${job}`],
      ];
    }
    case 'jobs_failed':
      return failedFindings(problem.groups, problem.isMore, now);
    case 'messaging_unhealthy': {
      const hosts = [...new Set(problem.executors.map(({ host }) => host))];
      const others = hosts.length > 1 ? ` and ${hosts.length - 1} more` : '';
      const where = hosts.length > 0 ? ` on ${hosts[0]}${others}` : '';
      return [[`Messaging${where} reports ${problem.problem.code}`, problem.problem.message, '→ check its log']];
    }
    case 'messages_stuck': {
      const messages = formatCount(problem.count, 'received message', problem.isMore);
      const detail = `failing, not redelivered, or no consumer of its source replays it: ${problem.consumers.join(', ')}`;
      return [[`${messages} ${problem.count === 1 && !problem.isMore ? 'is' : 'are'} stuck`, detail, '→ messages']];
    }
    case 'messages_held':
    case 'messages_stalled': {
      const keys = formatCount(problem.keys.length, 'key', problem.isMore);
      const detail = problem.code === 'messages_held' ? 'behind a dead letter' : 'no consumer runs them';
      return [[`The received messages of ${keys} wait`, detail, '→ messages']];
    }
    case 'messages_late':
      return [[`Outgoing messages have been unsent for ${formatDuration(problem.ageMs)}`, '', '→ messages']];
    case 'messages_stopped':
      return [[`${formatCount(problem.count, 'message', problem.isMore)} couldn't be sent`, '', '→ messages']];
    case 'messages_dead_lettered':
      return [
        [`${formatCount(problem.count, 'received message', problem.isMore)} failed permanently`, '', '→ messages'],
      ];
  }
}

/** With no executor running, a line for each of hundreds of definitions would bury the other problems. */
function unservedFindings(lanes: readonly Lane[]): Finding[] {
  const others = lanes.slice(maxGroups);
  const findings = lanes
    .slice(0, maxGroups)
    .map((lane): Finding => [`No executor handles ${nameOf(lane)}`, `${queuedIn([lane], 'job')} waiting`, '→ doctor']);

  return others.length > 0
    ? [...findings, [`No executor handles ${queuedIn(others, 'more job')}`, '', '→ doctor']]
    : findings;
}

function queuedIn(lanes: readonly Lane[], noun: string): string {
  const count = lanes.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0);
  const isMore = lanes.some(({ hasMoreDue, hasMoreScheduled }) => hasMoreDue || hasMoreScheduled);

  return formatCount(count, noun, isMore);
}

function failedFindings(groups: readonly ShownGroup[], isMore: boolean, now: number): Finding[] {
  const findings = groups.slice(0, maxGroups).map(group => findingOf(group, groups, isMore, now));
  const others = groups.length - findings.length;

  return others > 0
    ? [...findings, [formatCount(others, 'more failure group'), '', '→ list --state failed']]
    : findings;
}

function findingOf(group: ShownGroup, all: readonly ShownGroup[], isMore: boolean, now: number): Finding {
  const { state, name, version, count, last } = group;
  const isAmbiguous = all.some(other => other !== group && other.state === state && other.name === name);
  const verb = state === 'interrupted' ? 'interrupted' : 'failed';
  const error = group.pattern ?? '';

  return [
    `${atLeast(formatCount(count, 'job'), isMore)} ${verb}, most recently at ${formatTime(last, now)}`,
    `${nameOf({ name, version })}  ${error}`,
    `→ list --state ${state} ${isAmbiguous ? `--group ${groupKey(group)}` : `--name ${shellQuote(name)}`}`,
  ];
}

function atLeast(count: string, isMore: boolean): string {
  return isMore ? `at least ${count}` : count;
}

function printStatus(
  invocation: Invocation,
  overview: ShownOverview,
  queues: readonly QueueSummary[],
  mayHaveMessages: boolean,
): void {
  const { problems, executors, limitKeys } = overview;
  const { stdout, terminal } = invocation;
  const now = terminal.now();
  const findings = problems.flatMap(problem => findingsOf(problem, now));

  stdout.line(
    databaseLabel(invocation),
    ` · ${formatCount(executors.length, 'executor')} · ${formatTime(new Date(now), now)}`,
  );
  stdout.table(
    [{ title: '' }, { title: '' }, { title: '' }, { title: '' }],
    findings.map(finding => [finding[0] === '' ? '' : styled('red', '!'), ...finding]),
  );
  if (queues.length > 0) {
    stdout.table(
      queueColumns,
      queues.map(queue => queueRow(queue, now)),
    );
  } else if (findings.length === 0) {
    stdout.line(`${mayHaveMessages ? '' : 'No problems. '}No jobs are waiting.`);
  }
  if (limitKeys !== undefined) {
    const { full, paused, isMore } = limitKeys;
    stdout.line(`Limit keys: ${atLeast(formatNumber(full), isMore)} full, ${formatNumber(paused)} paused  → limits`);
  }
}
