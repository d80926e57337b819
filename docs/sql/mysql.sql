-- Generated from src/adapter/sql by `npm run docs -- sql`, and explained in docs/architecture.md.
-- Parameters show sample values: executor-1 has 10 free slots, and the time is 1800000000000000 microseconds.
-- The statements of a section run in one transaction.

-- ==== Claim from one lane (claimJobs) ====

select scope_hash, scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, concat(scope_hash, id) as row_id
from durable_job j force index (durable_job_claim)
where j.state = 'queued'
  and j.queue = 'default'
  and j.name = 'mail.send'
  and j.version = '1'
  and j.priority = 0
  and j.next_run_at <= 1800000000000000
  and (j.next_run_at > 0 or (j.next_run_at = 0 and j.created_at >= 0))
  and not exists (
    select 1
    from durable_job_queue q
    where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
  )
  and j.state = 'queued'
  and j.next_run_at <= 1800000000000000
  and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
order by j.next_run_at, j.created_at
limit 10
for update skip locked;

update durable_job j force index (primary)
set state = 'running',
  attempt_token = concat(
    '<random token prefix>',
    lpad(
      field(concat(scope_hash, id), '0000000000000000000000000000000000000000000000000000000000000000job-1'),
      12, '0'
    )
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000,
  finished_at = null, progress = 0, progress_message = null, revision = revision + 1
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
);

insert into durable_job_attempt (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from durable_job j force index (primary)
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
)
  and (j.keep is null or j.attempt_count > 1)
on duplicate key update started_at = case when durable_job_attempt.token =
values(token) then durable_job_attempt.started_at else
values(started_at) end,
log = coalesce(
  values(log), case when durable_job_attempt.token =
  values(token) then durable_job_attempt.log end
),
token =
values(token), executor_id =
values(executor_id), state =
values(state), progress =
values(progress), progress_message =
values(progress_message), failure_reason =
values(failure_reason), error =
values(error), result_ref =
values(result_ref), ended_at =
values(ended_at), limit_key =
values(limit_key);

-- ==== Claim from several lanes (claimJobs) ====

(
  select j.scope_hash, j.id, j.priority, j.next_run_at, j.created_at
  from durable_job j force index (durable_job_claim)
  where j.state = 'queued'
    and j.queue = 'default'
    and j.name = 'mail.send'
    and j.version = '1'
    and j.priority = 0
    and j.next_run_at <= 1800000000000000
    and (j.next_run_at > 0 or (j.next_run_at = 0 and j.created_at >= 0))
    and not exists (
      select 1
      from durable_job_queue q
      where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
    )
    and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
  order by j.next_run_at, j.created_at
  limit 20
)
union all (
  select j.scope_hash, j.id, j.priority, j.next_run_at, j.created_at
  from durable_job j force index (durable_job_claim)
  where j.state = 'queued'
    and j.queue = 'default'
    and j.name = 'invoice.print'
    and j.version = '1'
    and j.priority = 0
    and j.next_run_at <= 1800000000000000
    and (j.next_run_at > 0 or (j.next_run_at = 0 and j.created_at >= 0))
    and not exists (
      select 1
      from durable_job_queue q
      where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
    )
    and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
  order by j.next_run_at, j.created_at
  limit 20
)
order by priority desc, next_run_at, created_at
limit 20;

select scope_hash, scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, concat(scope_hash, id) as row_id
from durable_job j force index (primary)
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
)
  and j.queue in ('default')
  and j.state = 'queued'
  and j.next_run_at <= 1800000000000000
  and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
for update skip locked;

update durable_job j force index (primary)
set state = 'running',
  attempt_token = concat(
    '<random token prefix>',
    lpad(
      field(concat(scope_hash, id), '0000000000000000000000000000000000000000000000000000000000000000job-1'),
      12, '0'
    )
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000,
  finished_at = null, progress = 0, progress_message = null, revision = revision + 1
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
);

insert into durable_job_attempt (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from durable_job j force index (primary)
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
)
  and (j.keep is null or j.attempt_count > 1)
on duplicate key update started_at = case when durable_job_attempt.token =
values(token) then durable_job_attempt.started_at else
values(started_at) end,
log = coalesce(
  values(log), case when durable_job_attempt.token =
  values(token) then durable_job_attempt.log end
),
token =
values(token), executor_id =
values(executor_id), state =
values(state), progress =
values(progress), progress_message =
values(progress_message), failure_reason =
values(failure_reason), error =
values(error), result_ref =
values(result_ref), ended_at =
values(ended_at), limit_key =
values(limit_key);

-- ==== Claim from several queues, each with its own slots (claimFromQueues) ====

select scope_hash, scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, concat(scope_hash, id) as row_id
from durable_job j force index (durable_job_claim)
where j.state = 'queued'
  and j.queue = 'default'
  and j.name = 'mail.send'
  and j.version = '1'
  and j.priority = 0
  and j.next_run_at <= 1800000000000000
  and (j.next_run_at > 0 or (j.next_run_at = 0 and j.created_at >= 0))
  and not exists (
    select 1
    from durable_job_queue q
    where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
  )
  and j.state = 'queued'
  and j.next_run_at <= 1800000000000000
  and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
order by j.next_run_at, j.created_at
limit 10
for update skip locked;

select scope_hash, scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, concat(scope_hash, id) as row_id
from durable_job j force index (durable_job_claim)
where j.state = 'queued'
  and j.queue = 'reports'
  and j.name = 'mail.send'
  and j.version = '1'
  and j.priority = 0
  and j.next_run_at <= 1800000000000000
  and (j.next_run_at > 0 or (j.next_run_at = 0 and j.created_at >= 0))
  and not exists (
    select 1
    from durable_job_queue q
    where q.name = 'reports' and (q.paused or (q.max_running is not null and not (false)))
  )
  and j.state = 'queued'
  and j.next_run_at <= 1800000000000000
  and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
order by j.next_run_at, j.created_at
limit 2
for update skip locked;

update durable_job j force index (primary)
set state = 'running',
  attempt_token = concat(
    '<random token prefix>',
    lpad(
      field(
        concat(scope_hash, id), '0000000000000000000000000000000000000000000000000000000000000000job-1',
        '0000000000000000000000000000000000000000000000000000000000000000job-1'
      ),
      12, '0'
    )
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000,
  finished_at = null, progress = 0, progress_message = null, revision = revision + 1
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000'
  and j.id in ('job-1', 'job-1')
);

insert into durable_job_attempt (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from durable_job j force index (primary)
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000'
  and j.id in ('job-1', 'job-1')
)
  and (j.keep is null or j.attempt_count > 1)
on duplicate key update started_at = case when durable_job_attempt.token =
values(token) then durable_job_attempt.started_at else
values(started_at) end,
log = coalesce(
  values(log), case when durable_job_attempt.token =
  values(token) then durable_job_attempt.log end
),
token =
values(token), executor_id =
values(executor_id), state =
values(state), progress =
values(progress), progress_message =
values(progress_message), failure_reason =
values(failure_reason), error =
values(error), result_ref =
values(result_ref), ended_at =
values(ended_at), limit_key =
values(limit_key);

-- ==== Settlement of successes (settleSuccesses) ====

select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, j.progress, j.progress_message,
  coalesce(j.started_at, j.next_run_at) as started_at, j.dedupe_hash, not j.revision = 2
  or (
    (
      select d.parent_id
      from durable_job_dependency d force index (durable_job_dependency_resolve)
      where d.scope_hash = j.scope_hash and d.parent_id = j.id /* in index order */
      limit 1
    ) is not null
  ) as is_parent
from durable_job j force index (primary)
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
)
  and j.state = 'running'
  and j.cancel_requested_at is null
for update skip locked;

update durable_job j force index (primary)
set j.state = 'succeeded', j.attempt_token = null, j.executor_id = null, j.failure_reason = null,
  j.finished_at = 1800000000000000, j.unique_hash = null, j.revision = j.revision + 1
where (
  j.scope_hash = '0000000000000000000000000000000000000000000000000000000000000000' and j.id in ('job-1')
);

insert into durable_job_attempt (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, log
)
values (
  '0000000000000000000000000000000000000000000000000000000000000000', 'job-1', 1, 'token-1', 'executor-1',
  'succeeded', 0, null, null, null, null, 1800000000000000, 1800000000000000, null
)
on duplicate key update started_at = case when durable_job_attempt.token =
values(token) then durable_job_attempt.started_at else
values(started_at) end,
log = coalesce(
  values(log), case when durable_job_attempt.token =
  values(token) then durable_job_attempt.log end
),
token =
values(token), executor_id =
values(executor_id), state =
values(state), progress =
values(progress), progress_message =
values(progress_message), failure_reason =
values(failure_reason), error =
values(error), result_ref =
values(result_ref), ended_at =
values(ended_at);

-- ==== The poll that finds the lanes for a claim (pollLanes) ====

/*M!
set statement max_recursive_iterations = 10000000 for */ with recursive lanes as (
  select *
  from (
    select queue, name, version, priority, next_run_at, created_at, 0 as is_startable, 0 as is_requested,
      0 as depth, concat(j.scope_hash, j.id) as next_id
    from durable_job j force index (durable_job_claim)
    where j.state = 'queued' and true
    order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
    limit 1
  ) as head
  union all
  select c.queue, c.name, c.version, c.priority, c.next_run_at, c.created_at,
    (c.cancel_requested_at is null and c.attempt_count < c.attempt_limit), true
    and (c.version = '1' and c.name in ('mail.send')),
    (c.next_run_at <= 1800000000000000) + if(
      (c.queue, c.name, c.version) = (lanes.queue, lanes.name, lanes.version), lanes.depth, 0
    ),
    (
      select concat(j.scope_hash, j.id)
      from durable_job l force index (primary)
      straight_join durable_job j force index (durable_job_claim)
      where l.scope_hash = left(lanes.next_id, 64)
        and l.id = substr(lanes.next_id, 65)
        and j.state >= l.state
        and j.state <= l.state
        and (
          j.queue > l.queue
          or (
            j.queue = if(true, l.queue, null)
            and (
              j.name >= if(l.name < 'mail.send', 'mail.send', null)
              or (
                j.name = if(l.name in ('mail.send'), l.name, null)
                and (
                  j.version > l.version
                  or (
                    j.version = l.version
                    and j.priority < if(
                      true
                      and (c.version = '1' and c.name in ('mail.send'))
                      and (c.next_run_at <= 1800000000000000) + if(
                        (c.queue, c.name, c.version) = (lanes.queue, lanes.name, lanes.version), lanes.depth,
                        0
                      ) < 10,
                      l.priority, null
                    )
                  )
                )
              )
            )
          )
        )
        and coalesce(j.revision, 0) is not null /* in index order */
      limit 1
    )
  from lanes
  straight_join durable_job c force index (primary) on c.scope_hash = left(lanes.next_id, 64)
  and c.id = substr(lanes.next_id, 65)
)
select /*+ set_var(cte_max_recursion_depth = 10000000) */ lanes.queue, lanes.name, lanes.version,
  lanes.priority, lanes.next_run_at, lanes.created_at, lanes.next_run_at <= 1800000000000000
  and not lanes.is_startable as is_blocked, lanes.depth >= 10 as is_cutoff, settings.paused,
  settings.max_running,
  case when settings.max_running is null then 0 else (
    select count(*)
    from durable_job j force index (durable_job_claim)
    where j.state = 'running' and j.queue = lanes.queue
  ) end as running
from lanes
left join durable_job_queue settings on settings.name = lanes.queue
where lanes.is_requested;
