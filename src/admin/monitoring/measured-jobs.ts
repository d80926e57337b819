import type { Clock } from '../../core/basics/clock.ts';
import { withTimeout } from '../../core/loops/waiting.ts';
import type { InboxQueries, OutboxQueries } from '../../core/contracts/messages.ts';
import type { MessagingProblems } from '../../core/events/problems.ts';
import type { MeasuredJobs } from '../../core/telemetry/telemetry.ts';
import { healthOf } from './health.ts';
import { heldMessageKeys } from './overview.ts';
import type { ControlStores, WithStores } from '../with-stores.ts';
import { backlogBeyondKeys } from '../limits/key-facts.ts';
import { KeyReader } from '../limits/key-reader.ts';
import { maxCounted } from './problems.ts';

export function measuredJobsOf(
  withStores: WithStores<ControlStores & { readonly outbox: OutboxQueries; readonly inbox: InboxQueries }>,
  clock: Clock,
  messaging: MessagingProblems,
  state: Pick<MeasuredJobs, 'isRelaying' | 'isClosed'>,
): MeasuredJobs {
  return {
    ...state,
    backlog: () => withStores('telemetry', stores => backlogBeyondKeys(stores, clock)),
    running: () => withStores('telemetry', ({ jobs }) => jobs.counts({ states: ['running'] })),
    queueSettings: () => withStores('telemetry', ({ queues }) => queues.queueSettings()),
    messageLagMs: () => withStores('telemetry', ({ outbox }) => outbox.lagMs()),
    heldKeys: () =>
      withStores('telemetry', async ({ limits }) => (await KeyReader.open(limits, clock)).held(maxCounted)),
    problems: async () => {
      const { checks, problems = [] } = await withStores('telemetry', stores => healthOf(stores, clock));
      return checks.storage.status === 'down' ? ['storage_down'] : problems;
    },
    declaredSchedules: async () => {
      const executors = await withStores('telemetry', ({ jobs }) =>
        withTimeout(5000, 'The database did not respond.', () => jobs.executors({ onlyActive: true })),
      );
      return executors.flatMap(({ schedules = [] }) => schedules);
    },
    heldMessageKeys: () => withStores('telemetry', async ({ inbox }) => (await heldMessageKeys(inbox, clock)).keys),
    onMessaging: listener => void messaging.subscribe(() => listener(messaging.isActive, messaging.consumers)),
  };
}
