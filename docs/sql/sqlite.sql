-- Generated from src/adapter/sql by `npm run docs -- sql`, and explained in docs/architecture.md.
-- Parameters show sample values: executor-1 has 10 free slots, and the time is 1800000000000000 microseconds.
-- The statements of a section run in one transaction.

-- ==== Claim from one lane (claimJobs) ====

update durable_job
set state = 'running',
  attempt_token = printf(
    '%08x-%04x-4%03x-%04x-%012x', random() & 0xffffffff, random() & 0xffff, random() & 0xfff,
    random() & 0x3fff | 0x8000, random() & 0xffffffffffff
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000, progress = 0,
  progress_message = null, revision = revision + 1
where rowid in (
  select j.rowid
  from durable_job j
  where j.queue = case when not exists (
    select 1
    from durable_job_queue q
    where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
  ) then 'default' end
    and j.name = +'mail.send'
    and j.version = +'1'
    and j.priority = +0
    and j.state = 'queued'
    and j.next_run_at <= +1800000000000000
  order by j.next_run_at, j.created_at
  limit (select 10)
)
  and (cancel_requested_at is null and attempt_count < attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, rowid as row_id;

insert into durable_job_attempt as stored (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from json_each('["1"]') as x
cross join durable_job j
where j.rowid = x.value and (j.keep is null or j.attempt_count > 1)
on conflict (scope_hash, job_id, ordinal) do update
set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
  log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
  token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
  progress = excluded.progress, progress_message = excluded.progress_message,
  failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
  ended_at = excluded.ended_at, limit_key = excluded.limit_key;

-- ==== Claim from several lanes (claimJobs) ====

update durable_job
set state = 'running',
  attempt_token = printf(
    '%08x-%04x-4%03x-%04x-%012x', random() & 0xffffffff, random() & 0xffff, random() & 0xfff,
    random() & 0x3fff | 0x8000, random() & 0xffffffffffff
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000, progress = 0,
  progress_message = null, revision = revision + 1
where rowid in (
  select due.rowid
  from (
    select lane.value
    from json_each('[["default","mail.send","1",0,false],["default","invoice.print","1",0,false]]') lane
    cross join durable_job head on head.rowid = (
      select j.rowid
      from durable_job j
      where j.queue = case when not exists (
        select 1
        from durable_job_queue q
        where q.name = json_extract(lane.value, '$[0]')
          and (q.paused or (q.max_running is not null and not (json_extract(lane.value, '$[4]'))))
      ) then json_extract(lane.value, '$[0]') end
        and j.name = +json_extract(lane.value, '$[1]')
        and j.version = +json_extract(lane.value, '$[2]')
        and j.priority = +json_extract(lane.value, '$[3]')
        and j.state = 'queued'
        and j.next_run_at <= +1800000000000000
      order by j.next_run_at, j.created_at
      limit 1
    )
    order by head.priority desc, head.next_run_at, head.created_at
    limit (select 10)
  ) lane
  cross join durable_job due on due.rowid in (
    select j.rowid
    from durable_job j
    where j.queue = case when not exists (
      select 1
      from durable_job_queue q
      where q.name = json_extract(lane.value, '$[0]')
        and (q.paused or (q.max_running is not null and not (json_extract(lane.value, '$[4]'))))
    ) then json_extract(lane.value, '$[0]') end
      and j.name = +json_extract(lane.value, '$[1]')
      and j.version = +json_extract(lane.value, '$[2]')
      and j.priority = +json_extract(lane.value, '$[3]')
      and j.state = 'queued'
      and j.next_run_at <= +1800000000000000
    order by j.next_run_at, j.created_at
    limit (select 10)
  )
  order by due.priority desc, due.next_run_at, due.created_at
  limit (select 10)
)
  and (cancel_requested_at is null and attempt_count < attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, rowid as row_id;

insert into durable_job_attempt as stored (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from json_each('["1"]') as x
cross join durable_job j
where j.rowid = x.value and (j.keep is null or j.attempt_count > 1)
on conflict (scope_hash, job_id, ordinal) do update
set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
  log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
  token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
  progress = excluded.progress, progress_message = excluded.progress_message,
  failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
  ended_at = excluded.ended_at, limit_key = excluded.limit_key;

-- ==== Claim from several queues, each with its own slots (claimFromQueues) ====

update durable_job
set state = 'running',
  attempt_token = printf(
    '%08x-%04x-4%03x-%04x-%012x', random() & 0xffffffff, random() & 0xffff, random() & 0xfff,
    random() & 0x3fff | 0x8000, random() & 0xffffffffffff
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000, progress = 0,
  progress_message = null, revision = revision + 1
where rowid in (
  select j.rowid
  from durable_job j
  where j.queue = case when not exists (
    select 1
    from durable_job_queue q
    where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
  ) then 'default' end
    and j.name = +'mail.send'
    and j.version = +'1'
    and j.priority = +0
    and j.state = 'queued'
    and j.next_run_at <= +1800000000000000
  order by j.next_run_at, j.created_at
  limit (select 10)
)
  and (cancel_requested_at is null and attempt_count < attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, rowid as row_id;

update durable_job
set state = 'running',
  attempt_token = printf(
    '%08x-%04x-4%03x-%04x-%012x', random() & 0xffffffff, random() & 0xffff, random() & 0xfff,
    random() & 0x3fff | 0x8000, random() & 0xffffffffffff
  ),
  executor_id = 'executor-1', attempt_count = attempt_count + 1, started_at = 1800000000000000, progress = 0,
  progress_message = null, revision = revision + 1
where rowid in (
  select j.rowid
  from durable_job j
  where j.queue = case when not exists (
    select 1
    from durable_job_queue q
    where q.name = 'reports' and (q.paused or (q.max_running is not null and not (false)))
  ) then 'reports' end
    and j.name = +'mail.send'
    and j.version = +'1'
    and j.priority = +0
    and j.state = 'queued'
    and j.next_run_at <= +1800000000000000
  order by j.next_run_at, j.created_at
  limit (select 2)
)
  and (cancel_requested_at is null and attempt_count < attempt_limit)
  and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
  attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
  trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
  coalesce(payload_override, payload) as payload, limit_key, rowid as row_id;

insert into durable_job_attempt as stored (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, limit_key
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
  null, j.started_at, null, nullif(j.limit_key, '')
from json_each('["1","1"]') as x
cross join durable_job j
where j.rowid = x.value and (j.keep is null or j.attempt_count > 1)
on conflict (scope_hash, job_id, ordinal) do update
set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
  log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
  token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
  progress = excluded.progress, progress_message = excluded.progress_message,
  failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
  ended_at = excluded.ended_at, limit_key = excluded.limit_key;

-- ==== Settlement of successes (settleSuccesses) ====

insert into durable_job_attempt as stored (
  scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
  result_ref, started_at, ended_at, log
)
select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'succeeded', j.progress,
  j.progress_message, null, null, null, coalesce(j.started_at, j.next_run_at), 1800000000000000, null
from json_each('{"token-1":1}') as x
cross join durable_job j
where j.rowid = x.value
  and j.attempt_token = x.key
  and (j.state in ('running')) is true
  and j.cancel_requested_at is null
on conflict (scope_hash, job_id, ordinal) do update
set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
  log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
  token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
  progress = excluded.progress, progress_message = excluded.progress_message,
  failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
  ended_at = excluded.ended_at;

update durable_job
set state = 'succeeded', attempt_token = null, executor_id = null, failure_reason = null,
  finished_at = 1800000000000000, unique_hash = null, revision = revision + 1
where rowid in (
  select j.rowid
  from json_each('{"token-1":1}') as x
  cross join durable_job j
  where j.rowid = x.value
    and j.attempt_token = x.key
    and (j.state in ('running')) is true
    and j.cancel_requested_at is null
)
returning rowid as row_id, dedupe_hash,
  durable_job.id in (
    select d.parent_id
    from durable_job_dependency d
    where d.scope_hash = durable_job.scope_hash and d.parent_id between durable_job.id and durable_job.id
    order by d.parent_id
    limit 1
  ) as is_parent;

-- ==== The poll that finds the lanes for a claim (pollLanes) ====

with recursive queues(queue) as (values ('')),
definitions(name, version) as (
  select name, version
  from durable_job
  where 1 = 0
  union all
  select *
  from (values ('mail.send', '1')) as requested
),
lanes(
  queue, name, version, priority, next_run_at, created_at, is_startable, is_requested, depth
) as (
  select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at,
    (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit),
    case when (j.name, j.version) in (select name, version from definitions) then true else false end,
    case when j.next_run_at > 1800000000000000 then 0 when j.priority <= null then 10 else 1 end
  from queues
  cross join durable_job j on j.rowid = coalesce(
    case when 1 = 1 then (
      select j.rowid
      from durable_job j
      where j.queue >= queues.queue and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    null
  )
  union all
  select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at,
    (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit),
    case when (j.name, j.version) in (select name, version from definitions) then true else false end,
    case when j.next_run_at > 1800000000000000 then 0 when j.priority <= null then 10 else 1 end + case when j.queue = lanes.queue
    and j.name = lanes.name
    and j.version = lanes.version then lanes.depth else 0 end
  from lanes
  cross join durable_job j on j.rowid = coalesce(
    case when lanes.is_requested
    and lanes.depth < 10 then (
      select j.rowid
      from durable_job j
      where j.queue = lanes.queue
        and j.name = lanes.name
        and j.version = lanes.version
        and j.priority < lanes.priority
        and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    case when not lanes.is_requested
    or lanes.name in (
      select name
      from definitions group by name having count(*) > 1
    ) then (
      select j.rowid
      from durable_job j
      where j.queue = lanes.queue and j.name = lanes.name and j.version > lanes.version and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    case when lanes.is_requested then (
      select j.rowid
      from durable_job j
      where j.queue = lanes.queue and j.name > lanes.name and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    case when not lanes.is_requested then (
      select j.rowid
      from durable_job j
      where j.queue = lanes.queue
        and j.name >= (select min(d.name) from definitions d where d.name > lanes.name)
        and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    case when 1 = 1 then (
      select j.rowid
      from durable_job j
      where j.queue > lanes.queue and j.state = 'queued'
      order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
      limit 1
    ) end,
    null
  )
  where lanes.priority between -2147483648 and 2147483647
)
select lanes.queue, lanes.name, lanes.version, lanes.priority, lanes.next_run_at, lanes.created_at,
  lanes.next_run_at <= 1800000000000000
  and not lanes.is_startable as is_blocked, lanes.depth >= 10 as is_cutoff, settings.paused,
  settings.max_running,
  (
    select count(*)
    from durable_job j
    where settings.max_running is not null and j.queue = lanes.queue and j.state = 'running'
  ) as running
from lanes
left join durable_job_queue settings on settings.name = lanes.queue
where lanes.is_requested and lanes.priority between -2147483648 and 2147483647;
