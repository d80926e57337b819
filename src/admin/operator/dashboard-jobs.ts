import type {
  Admin,
  Control,
  DeadLetters,
  Health,
  HealthOptions,
  InboxControl,
  LimitControl,
  OutboxControl,
  QueueControl,
} from '../../index.ts';

/** The subset of `Jobs` that the dashboard uses. */
export interface DashboardJobs {
  readonly admin: Admin;
  readonly deadLetters: DeadLetters;
  readonly inbox: InboxControl;
  readonly limits: LimitControl;
  readonly outbox: OutboxControl;
  readonly queues: QueueControl;
  health(options?: HealthOptions): Promise<Health>;
  scope(scope: string): Control;
}
