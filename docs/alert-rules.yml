# Prometheus alert rules for mikro-orm-jobs. See prometheus.md.
groups:
  - name: mikro-orm-jobs
    rules:
      # All attempts and deliveries, with those of dead processes, unless a cancellation or a shutdown has ended them. Those
      # with an error_type have failed. increase() misses what a series counted before its first scrape, such as the first
      # failures after a deployment, so a new series counts in full.
      - record: mikro_orm_jobs:attempts:increase10m
        expr: |
          sum by (messaging_destination_name, error_type) (
            (
              max_over_time(messaging_process_duration_count{messaging_mikro_orm_jobs_outcome!="", error_type!~"cancel_requested|shutdown"}[10m])
              unless messaging_process_duration_count offset 10m
            )
            or increase(messaging_process_duration_count{messaging_mikro_orm_jobs_outcome!="", error_type!~"cancel_requested|shutdown"}[10m])
            or (
              max_over_time(mikro_orm_jobs_recovered_total{error_type!~"cancel_requested|shutdown"}[10m])
              unless mikro_orm_jobs_recovered_total offset 10m
            )
            or increase(mikro_orm_jobs_recovered_total{error_type!~"cancel_requested|shutdown"}[10m])
          )

      # The same for four minutes, which shows whether an outage goes on.
      - record: mikro_orm_jobs:attempts:increase4m
        expr: |
          sum by (messaging_destination_name, error_type) (
            (
              max_over_time(messaging_process_duration_count{messaging_mikro_orm_jobs_outcome!="", error_type!~"cancel_requested|shutdown"}[4m])
              unless messaging_process_duration_count offset 4m
            )
            or increase(messaging_process_duration_count{messaging_mikro_orm_jobs_outcome!="", error_type!~"cancel_requested|shutdown"}[4m])
            or (
              max_over_time(mikro_orm_jobs_recovered_total{error_type!~"cancel_requested|shutdown"}[4m])
              unless mikro_orm_jobs_recovered_total offset 4m
            )
            or increase(mikro_orm_jobs_recovered_total{error_type!~"cancel_requested|shutdown"}[4m])
          )

      - record: mikro_orm_jobs:final_failures:increase10m
        expr: |
          sum by (messaging_destination_name) (
            mikro_orm_jobs:attempts:increase10m{error_type=~"attempts_exhausted|permanent_error"}
          )

      # Over a tenth fails, at least three times, and it either goes on or has used up the retries of three jobs.
      - alert: JobAttemptsFailing
        expr: |
          sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase10m{error_type!=""})
          / sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase10m) > 0.1
          and sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase10m{error_type!=""}) >= 3
          and (
            sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase4m{error_type!=""})
            / sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase4m) > 0.1
            or mikro_orm_jobs:final_failures:increase10m >= 3
          )
        for: 6m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the attempts of {{ $labels.messaging_destination_name }} fail. Read its
            errors in the dashboard and fix their cause. Pause a job's queue if that takes longer than its retries.

      # Reports an outage with too few attempts for JobAttemptsFailing, such as that of a job that runs every five minutes.
      - alert: NoAttemptSucceeds
        expr: |
          sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase10m{error_type!=""}) > 0
          unless sum by (messaging_destination_name) (mikro_orm_jobs:attempts:increase10m{error_type=""}) > 0
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: >-
            Every attempt of {{ $labels.messaging_destination_name }} has failed for 20 minutes. Read its errors in the
            dashboard and fix their cause.

      - alert: JobQueueLate
        expr: |
          max by (messaging_mikro_orm_jobs_queue) (mikro_orm_jobs_lag) > 300
          unless on (messaging_mikro_orm_jobs_queue) mikro_orm_jobs_paused == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            A job of the queue {{ $labels.messaging_mikro_orm_jobs_queue }} has waited for {{ $value | humanizeDuration }}.
            Run `mikro-orm-jobs status`. Start an executor if none handles the job, and add workers if all are busy.

      - alert: NoJobExecutor
        expr: absent(mikro_orm_jobs_executor_limit > 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            No executor is running, so no job starts and no cron job fires. Check that the workers run, and that
            Prometheus scrapes them.

      - alert: ConsumerGone
        expr: |
          max by (messaging_destination_name) (max_over_time(mikro_orm_jobs_consumer_up[1d])) == 1
          unless on (messaging_destination_name) mikro_orm_jobs_consumer_up == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: >-
            No process runs the consumer {{ $labels.messaging_destination_name }}, so its messages stay in the broker. Start
            it. If you have removed or renamed it, silence this alert for a day.

      # The database can't tell a dead worker from a deleted decorator, so the health check reports neither.
      - alert: CronJobGone
        expr: |
          max by (messaging_mikro_orm_jobs_schedule) (max_over_time(mikro_orm_jobs_schedule_declared[1d])) == 1
          unless on (messaging_mikro_orm_jobs_schedule) mikro_orm_jobs_schedule_declared == 1
          and on () max(mikro_orm_jobs_up) == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: >-
            No executor declares the schedule {{ $labels.messaging_mikro_orm_jobs_schedule }}, so it doesn't fire. Start its
            worker. If you have removed or renamed it, silence this alert for a day.

      - alert: JobKeyHeld
        expr: max(mikro_orm_jobs_problems{messaging_mikro_orm_jobs_problem="key_blocked"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            A job holds an ordered key, and the key's later jobs wait. Find it with `mikro-orm-jobs status`, check whether
            its work was done, and then retry it, cancel it or mark it as succeeded.

      - alert: MessageKeyHeld
        expr: max(mikro_orm_jobs_problems{messaging_mikro_orm_jobs_problem="messages_held"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            A dead letter holds a consumer's key, and the key's later messages wait. Fix the cause, and then replay or
            discard it in the dashboard.

      - alert: OutboxMessagesStopped
        expr: max(mikro_orm_jobs_problems{messaging_mikro_orm_jobs_problem="messages_stopped"}) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            Outbox messages are in review, and later messages of their keys wait. Fix the cause, and then resend or
            discard them in the dashboard.

      # The excluded codes have their own rules. JobQueueLate covers unserved and stalled jobs once they are due.
      - alert: JobsProblem
        expr: |
          max by (messaging_mikro_orm_jobs_problem) (
            mikro_orm_jobs_problems{
              messaging_mikro_orm_jobs_problem!~"key_blocked|messages_held|messages_stopped|jobs_failed|messages_dead_lettered",
              messaging_mikro_orm_jobs_problem!~"jobs_unserved|queue_stalled|recurring_unserved"
            }
          ) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            The health check reports {{ $labels.messaging_mikro_orm_jobs_problem }}. Run `mikro-orm-jobs status` for the
            details, and look the code up in docs/reference/operations.md.

      # Only a warning, because the queue may be paused or scaled to zero. JobQueueLate pages once a job has to wait.
      - alert: CronJobUnserved
        expr: max(mikro_orm_jobs_problems{messaging_mikro_orm_jobs_problem="recurring_unserved"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            No running executor handles the job of a schedule, or accepts its payload. Find it with `mikro-orm-jobs status`,
            and then deploy its handler, or change or remove the schedule.

      # Reports what JobAttemptsFailing misses, such as a daily job that fails once. It lasts for up to 24 hours.
      - alert: DeadLetters
        expr: |
          max by (messaging_mikro_orm_jobs_problem) (
            mikro_orm_jobs_problems{messaging_mikro_orm_jobs_problem=~"jobs_failed|messages_dead_lettered"}
          ) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Jobs or messages have failed permanently ({{ $labels.messaging_mikro_orm_jobs_problem }}). Fix the cause, and
            then retry or delete them in the dashboard.

      - alert: JobMetricsMissing
        expr: absent(mikro_orm_jobs_up == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            No process reports the queues, so a backlog would go unnoticed. Check the workers, their database connection
            and Prometheus's targets.
