import type { InboxSummary } from '../../core/internal-api/inbox-summary.ts';
import type { BoundedCount, ExecutorSnapshot, Lane, Overview } from '../../index.ts';
import { empty, jobsText } from '../components/elements.ts';
import { actionButton } from '../components/form.ts';
import { groupText, linkToGroup } from '../components/job/dead-letter-group.ts';
import { allHeldKeys, heldKeyTable, maxKeysShown } from '../components/held-keys.ts';
import { groupFilters, patternText } from '../components/message-groups.ts';
import { inboxTiles } from '../components/message-tabs.ts';
import { stateTiles } from '../components/tabs.ts';
import { queueTable } from '../components/queue-table.ts';
import { throughput } from '../components/throughput.ts';
import { age } from '../components/time.ts';
import { duration, numberText } from '../../admin/operator/format.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { heldKeysIn } from '../../admin/operator/queries/held-keys.ts';
import type { ShownGroups } from '../../admin/operator/queries/incident.ts';
import { sharedQuery } from '../queries/shared-query.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';
import { queueRows, statisticsIn, type QueueRow } from '../queries/queues.ts';
import type { ShownGroup, ShownOverview } from '../../admin/operator/shown/shown-to.ts';
import type { Context, Page } from './page.ts';

/** The overview reports the failures of the last day. */
const dayMs = 86_400_000;

const read = sharedQuery(async context => {
  const { shown, options, now } = context;
  const { maxLag } = options;
  const overview = await shown.overview(maxLag === undefined ? {} : { maxLag }, {
    now,
    displayed: [0, maxGroupsShown + 1],
  });
  if (overview.problems.some(({ code }) => code === 'schema_missing')) {
    return { overview, rows: null, counts: null, inbox: null, statistics: null };
  }

  // A running job either has an active executor or is orphaned.
  const isAnyRunning =
    overview.executors.some(({ running }) => running > 0) ||
    overview.problems.some(({ code }) => code === 'jobs_orphaned');
  const rows = queueRows(overview.lanes, { ...overview, running: isAnyRunning ? await shown.running() : [] });
  const counts = await nullIfTooSlow(shown.countByState(null, {}, now));
  const inbox = await shown.messages().countInbox();
  return { overview, rows, counts, inbox, statistics: await statisticsIn(context) };
});

const recentGroups = sharedQuery(({ shown, now }) => {
  const recent = { since: new Date(Math.max(now.getTime() - dayMs, 0)) };
  return nullIfTooSlow(shown.messages().groups(recent, { limit: maxGroupsShown }));
});

/** The start page: current problems, throughput and queues. Its heading is the number of problems. */
export const overviewPage: Page = {
  menu: 'Overview',
  description: 'Overview',
  show: async context => {
    const { overview, rows, counts, inbox, statistics } = await read(context);
    const letters = overview.problems.some(({ code }) => code === 'messages_dead_lettered')
      ? await recentGroups(context)
      : null;
    const alerts = [
      ...alertsFor(context, overview, letters),
      ...(inbox?.hasTimedOut ? [uncountedAlert] : inbox?.summary ? replayAlerts(inbox.summary) : []),
    ];
    const held = await context.shown.messages().heldKeysOf(heldKeysIn(overview.problems), maxKeysShown);

    return {
      title: headingFor(alerts),
      body: html`<div class="stack">
        <div data-live="concerns">${alerts.length === 0 ? noProblems : listOf(alerts)}</div>
        <div data-live="held">${heldKeyTable(context, held)}</div>
        ${counts !== null && stateTiles(counts)}
        <div data-live="inbox">${inbox?.summary && inboxTiles(inbox.summary)}</div>
        <div data-live="statistics">${statistics !== null && throughput(statistics, context.now)}</div>
        <section data-live="queues">
          ${
            rows !== null &&
            html`<h2 class="over">Queues</h2>
              ${queuesOf(context, rows)}
              ${overview.limitKeys && context.access.mayOpen('limits') && limitKeysOf(overview.limitKeys)}`
          }
        </section>
      </div>`,
    };
  },
};

function headingFor({ length }: readonly Alert[]): string {
  if (length === 0) {
    return 'No problems found';
  }

  return length === 1 ? '1 problem needs attention' : `${length} problems need attention`;
}

const maxQueuesShown = 25;

function queuesOf(context: Context, rows: readonly QueueRow[]): Html {
  if (rows.length === 0) {
    return idle;
  }
  if (rows.length <= maxQueuesShown) {
    return queueTable(context, rows);
  }

  return html`${queueTable(context, [...rows].sort((a, b) => b.due - a.due).slice(0, maxQueuesShown))}
    <p class="pager">
      Showing the queues with the most due jobs.
      <a href="${linkTo({ page: 'queues' })}">All ${numberText(rows.length)} queues</a>
    </p>`;
}

function limitKeysOf({ full, paused, isMore }: NonNullable<Overview['limitKeys']>): Html {
  const counts = `${isMore ? 'at least ' : ''}${numberText(full)} full, ${numberText(paused)} paused`;
  return html`<p class="pager"><a href="${linkTo({ page: 'limits' })}">Limit keys: ${counts}</a></p>`;
}

function listOf(alerts: readonly Alert[]): Html {
  return html`<ul class="concerns card">
    ${alerts.map(({ kind, text, href, label, buttons }) => html`<li class="concern-${kind}"><span>${text}</span> ${buttons}<a class="button" href="${href}">${label}</a></li>`)}
  </ul>`; // prettier-ignore
}

const noProblems = html`<p class="quiet">
  No job has failed in the last 24 hours, and every queued job has an executor that handles it.
</p>`;

const idle = empty({
  title: 'No queued or running jobs',
  text: 'Queues appear here while they have queued or running jobs.',
});

/** A problem that needs an operator's attention. */
interface Alert {
  readonly kind: 'bad' | 'warn';
  readonly text: Html;
  /** The page that explains or fixes the problem. */
  readonly href: string;
  readonly label: string;
  readonly buttons?: Content;
}

const maxGroupsShown = 3;
const maxNamesShown = 5;

/** Converts the problems that `admin.overview()` found to alerts, in the same order: most serious first. */
function alertsFor(context: Context, { problems, executors }: ShownOverview, letters: ShownGroups | null): Alert[] {
  const alerts = [];
  for (const problem of problems) {
    if (problem.code === 'messages_dead_lettered' && letters?.groups.length) {
      alerts.push(messageGroupsAlert(letters));
    } else {
      alerts.push(...alertsForProblem(problem, executors, context));
    }
  }

  return alerts;
}

const uncountedAlert = alert(
  'warn',
  html`Counting the received messages has timed out, so replays may be unfinished.`,
  linkTo({ page: 'messages', view: 'replays' }),
);

/** A replayed message is no dead letter, and counts as stuck only later. */
function replayAlerts({ replays, waitingForDelivery }: InboxSummary): Alert[] {
  const retrying = replays.reduce((sum, each) => sum + each.retrying, 0);
  const waiting = ({ count, isMore }: BoundedCount, what: string, view: string) => {
    const text = html`${numberText(count, isMore)} replayed ${count === 1 && !isMore ? 'message is' : 'messages are'}
    waiting for ${what}.`;
    return count > 0 ? [alert('warn', text, linkTo({ page: 'messages', view }))] : [];
  };

  return [
    ...waiting({ count: retrying, isMore: false }, 'a retry', 'replays'),
    ...waiting(waitingForDelivery, 'a redelivery', 'failing'),
  ];
}

/** Takes its counts from the groups, because the problem that `health()` reports stops counting at 100. */
function messageGroupsAlert({ groups, searchedTo, total }: ShownGroups): Alert {
  const isMore = searchedTo !== null;
  const others = total.groups - groups.length;
  const text = html`${numberText(total.count, isMore)} received ${total.count === 1 && !isMore ? 'message' : 'messages'} failed permanently in the last 24 hours.
    ${groups.map(group => html`<span class="sub">${numberText(group.count, isMore)} ${untrustedText(group.name)} for ${untrustedText(group.consumer)}:
      <a href="${linkTo({ page: 'messages', view: 'received', ...groupFilters(group), since: '24h' })}">${patternText(group)}</a></span>`)}
    ${others > 0 && html`<span class="sub">and ${numberText(others)} more ${others === 1 ? 'group' : 'groups'}</span>`}`; // prettier-ignore

  return alert('bad', text, linkTo({ page: 'messages', view: 'groups' }));
}

function alertsForProblem(
  problem: ShownOverview['problems'][number],
  executors: readonly ExecutorSnapshot[],
  { now, access }: Context,
): Alert[] {
  const toExecutors = linkTo({ page: 'executors' });

  switch (problem.code) {
    case 'schema_missing':
      return [
        { kind: 'bad', text: html`${problem.message}`, href: linkTo({ page: 'overview' }), label: 'Check again' },
      ];
    case 'lease_expired': {
      const text = html`Executor ${untrustedText(problem.executor.name)} is unresponsive: its lease expired
      ${duration(problem.expiredMs)} ago.`;
      return [alert('bad', text, toExecutors)];
    }
    case 'executor_unhealthy': {
      const { name, problems = [] } = problem.executor;
      return problems.map(({ code, message }) => {
        const text = html`Executor ${untrustedText(name)} reports ${untrustedText(code)}.
          <span class="sub">${untrustedText(message)}</span>`;
        return alert('bad', text, toExecutors);
      });
    }
    case 'database_silent': {
      const text = html`Statements of this process get no answer from the database.
        <span class="sub">See its log.</span>`;
      return [alert('bad', text, toExecutors)];
    }
    case 'jobs_orphaned': {
      const text = html`${jobsText(problem.count, problem.isMore)}
        ${problem.count === 1 && !problem.isMore ? 'is' : 'are'} running without an active executor.
        <span class="sub">Start an executor to recover them.</span>`;
      return [alert('bad', text, linkTo({ page: 'jobs', view: 'running' }))];
    }
    case 'jobs_unserved':
      return unhandledJobAlerts(problem.lanes, executors);
    case 'recurring_unserved':
      return problem.lanes.slice(0, 3).map(({ name, version }) => {
        return alert(
          'warn',
          html`No executor handles schedules of ${untrustedText(`${name}@${version}`)}.`,
          toExecutors,
        );
      });
    case 'recurring_overdue': {
      const text = html`Recurring job ${untrustedText(problem.id)} is ${duration(problem.overdueMs)} overdue.`;
      return [alert('bad', text, linkTo({ page: 'recurring' }))];
    }
    case 'queue_late':
    case 'queue_stalled': {
      const { code, queue, lagMs } = problem;
      const reason = code === 'queue_stalled' && ', and its executors are idle';
      const text = html`Queue ${untrustedText(queue)} is ${duration(lagMs)} behind${reason}.`;
      return [alert('warn', text, linkTo({ page: 'jobs', view: 'waiting', queue }))];
    }
    case 'key_blocked': {
      const { key, scope, id, waiting, since } = problem;
      const href = linkTo({ page: 'job', scope, id });
      const text = html`Ordered key ${untrustedText(key)} is blocked by the interrupted job ${untrustedText(id)}.
        <span class="sub"
          >${jobsText(waiting.count, waiting.isMore)} waiting. The job stopped ${age(since, now)}.</span
        >`;
      const fields = { stoppedAt: since.getTime() };
      const buttons = [
        actionButton({ access, href, fields, action: 'retry', label: 'Retry' }),
        actionButton({ access, href, fields, action: 'cancel', label: 'Skip', kind: 'danger' }),
      ];
      return [{ ...alert('bad', text, href), buttons }];
    }
    case 'jobs_failed':
      return deadLetterAlerts(problem.groups, problem.isMore, now);
    case 'messaging_unhealthy': {
      const { code, message } = problem.problem;
      const text = html`Messaging reports ${untrustedText(code)}. <span class="sub">${untrustedText(message)}</span>`;
      return [alert('bad', text, problem.executors.length > 0 ? toExecutors : linkTo({ page: 'messages' }))];
    }
    case 'messages_stuck': {
      const messages = problem.count === 1 && !problem.isMore ? 'message is' : 'messages are';
      const text = html`${numberText(problem.count, problem.isMore)} received ${messages} stuck.
        <span class="sub">
          Failing repeatedly, not redelivered or not replayed: ${untrustedText(problem.consumers.join(', '))}. A
          <a href="${linkTo({ page: 'messages', view: 'replays' })}">replay</a> waits until a consumer of its source
          runs it.
        </span>`;
      return [alert('warn', text, linkTo({ page: 'messages', view: 'failing' }))];
    }
    case 'messages_held':
    case 'messages_stalled': {
      const { code, keys, isMore } = problem;
      const reason = code === 'messages_held' ? 'behind a dead letter' : 'for a consumer that doesn’t run them';
      const text = html`The received messages of ${numberText(keys.length, isMore)} ${keys.length === 1 && !isMore ? 'key' : 'keys'} wait ${reason}.`; // prettier-ignore
      return [alert('bad', text, allHeldKeys)];
    }
    case 'messages_late': {
      const text = html`An outgoing message has been unsent for ${duration(problem.ageMs)}.`;
      return [alert('warn', text, linkTo({ page: 'messages', view: 'waiting' }))];
    }
    case 'messages_stopped': {
      const need = problem.count === 1 && !problem.isMore ? 'message needs' : 'messages need';
      const text = html`${numberText(problem.count, problem.isMore)} outgoing ${need} review.`;
      return [{ kind: 'warn', text, href: linkTo({ page: 'messages', view: 'stopped' }), label: 'Review' }];
    }
    case 'messages_dead_lettered': {
      const messages = problem.count === 1 && !problem.isMore ? 'message' : 'messages';
      const text = html`${numberText(problem.count, problem.isMore)} received ${messages} failed permanently.`;
      return [alert('bad', text, linkTo({ page: 'messages', view: 'received' }))];
    }
  }
}

function alert(kind: Alert['kind'], text: Html, href: string): Alert {
  return { kind, text, href, label: 'View' };
}

function unhandledJobAlerts(unserved: readonly Lane[], executors: readonly ExecutorSnapshot[]): Alert[] {
  const href = linkTo({ page: 'executors' });
  const count = unserved.reduce((sum, { due, scheduled }) => sum + due + scheduled, 0);
  const isMore = unserved.some(({ hasMoreDue, hasMoreScheduled }) => hasMoreDue || hasMoreScheduled);
  const waiting = `${jobsText(count, isMore)} ${count === 1 && !isMore ? 'is' : 'are'} waiting`;
  const [first, ...others] = unserved;
  if (first === undefined) {
    return [];
  }
  if (executors.length === 0) {
    return [{ kind: 'bad', text: html`No executor is active, and ${waiting}.`, href, label: 'How to fix' }];
  }

  const names = html`${untrustedText(`${first.name}@${first.version}`)}${others.length > 0 && html` and ${others.length} more`}`;
  return [{ kind: 'bad', text: html`No executor handles ${names}: ${waiting}.`, href, label: 'How to fix' }];
}

function deadLetterAlerts(groups: readonly ShownGroup[], isMore: boolean, now: Date): Alert[] {
  // A summary of one group would take as much room as the group.
  const shown = groups.length === maxGroupsShown + 1 ? groups.length : maxGroupsShown;
  const others = groups.slice(shown);
  const alerts = groups.slice(0, shown).map((group): Alert => {
    const isFailed = group.state === 'failed';
    const verb = isFailed ? 'failed' : group.count === 1 && !isMore ? 'was interrupted' : 'were interrupted';

    return {
      kind: isFailed ? 'bad' : 'warn',
      text: html`${numberText(group.count, isMore)} ${untrustedText(group.name)}
        ${group.count === 1 && !isMore ? 'job' : 'jobs'} ${verb}${group.count > 1 && ', most recently'}
        ${age(group.last, now)}. <span class="sub">${groupText(group)}</span>`,
      href: linkToGroup(group, null, '24h'),
      label: 'View',
    };
  });
  if (others.length === 0) {
    return alerts;
  }

  const names = [...new Set(others.map(({ name }) => name))];
  const count = others.reduce((sum, group) => sum + group.count, 0);
  return [
    ...alerts,
    {
      kind: 'bad',
      text: html`${numberText(count, isMore)} more failed in ${others.length} other groups.
        <span class="sub"
          >${untrustedText(names.slice(0, maxNamesShown).join(', '))}${names.length > maxNamesShown && ', …'}</span
        >`,
      href: linkTo({ page: 'failed', within: '24h' }),
      label: 'View',
    },
  ];
}
