-- Generated from src/adapter/sql by `npm run docs -- sql`, and explained in docs/architecture.md.
-- Parameters show sample values: executor-1 has 10 free slots, and the time is 1800000000000000 microseconds.
-- The statements of a section run in one transaction.

-- ==== Claim from one lane (claimJobs) ====

with due as (
  select ctid
  from (
    select j.ctid
    from durable_job j
    where j.queue = 'default'
      and j.name = 'mail.send'
      and j.version = '1'
      and j.priority = 0
      and (j.next_run_at, j.created_at) >= (0, 0)
      and j.state = 'queued'
      and j.next_run_at <= 1800000000000000
      and not exists (
        select 1
        from durable_job_queue q
        where q.name = 'default' and (q.paused or (q.max_running is not null and not (false)))
      )
    order by j.next_run_at, j.created_at
    limit 100
    for update of j skip locked
  ) due
  limit 10
),
started as (
  update durable_job j
  set state = 'running', attempt_token = '<random token prefix>' || encode(tidsend(j.ctid), 'hex'),
    executor_id = 'executor-1', attempt_count = j.attempt_count + 1, started_at = 1800000000000000,
    finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1
  where j.ctid = any(array(select ctid from due))
    and (j.state in ('queued')) is true
    and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
    and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
  returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
    attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
    trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
    coalesce(payload_override, payload) as payload, scope_hash, executor_id, started_at, limit_key,
    ctid as row_id
),
attempts as (
  insert into durable_job_attempt as stored (
    scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
    result_ref, started_at, ended_at, limit_key
  )
  select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
    null, j.started_at, null, nullif(j.limit_key, '')
  from started j
  where true and (j.keep is null or j.attempt_count > 1)
  on conflict (scope_hash, job_id, ordinal) do update
  set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
    log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
    token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
    progress = excluded.progress, progress_message = excluded.progress_message,
    failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
    ended_at = excluded.ended_at, limit_key = excluded.limit_key
)
select scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts, attempt_limit,
  failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata, trace_parent,
  trace_state, created_at, keep, failure_reason, failure, subject, payload, limit_key, row_id
from started;

-- ==== Claim from several lanes (claimJobs) ====

with due as (
  select ctid
  from (
    select locked.ctid
    from json_to_recordset(
      '[{"priority":0,"depth":10,"lanes":[{"queue":"default","name":"mail.send","version":"1","has_limit":false,"next_run_at":0,"created_at":0},{"queue":"default","name":"invoice.print","version":"1","has_limit":false,"next_run_at":0,"created_at":0}]}]'::json
    ) as levels(
      priority integer, depth bigint, lanes json
    )
    cross join lateral (
      with heads as (
        select lane.queue, lane.name, lane.version, head.*,
          row_number() over (order by head.next_run_at, head.created_at) as rank
        from json_to_recordset(levels.lanes) as lane(
          queue varchar, name varchar, version varchar, has_limit boolean, next_run_at bigint,
          created_at bigint
        )
        cross join lateral (
          select due.*, row_number() over (rows unbounded preceding) as depth
          from (
            select j.ctid, j.next_run_at, j.created_at
            from durable_job j
            where j.queue = lane.queue
              and j.name = lane.name
              and j.version = lane.version
              and j.priority = levels.priority
              and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
              and j.state = 'queued'
              and j.next_run_at <= (select 1800000000000000::bigint)
            order by j.next_run_at, j.created_at
            limit 100
          ) due
          limit levels.depth
        ) head
        where not exists (
          select 1
          from durable_job_queue q
          where q.name = lane.queue and (q.paused or (q.max_running is not null and not (lane.has_limit)))
        )
      ),
      open_lanes as (select * from heads where heads.depth = levels.depth),
      candidates as (
        select ctid, next_run_at, created_at
        from heads
        union
        select more.*
        from open_lanes lane
        cross join lateral (
          select *
          from (
            select j.ctid, j.next_run_at, j.created_at
            from durable_job j
            where j.queue = lane.queue
              and j.name = lane.name
              and j.version = lane.version
              and j.priority = levels.priority
              and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
              and j.state = 'queued'
              and j.next_run_at <= (select 1800000000000000::bigint)
            order by j.next_run_at, j.created_at
            limit 100
          ) due
          limit (select 10::bigint) - lane.rank + 1
        ) more
        where lane.rank < (select 10::bigint)
      )
      select job.ctid
      from (select ctid from candidates order by next_run_at, created_at) candidate
      cross join lateral (
        select j.ctid
        from durable_job j
        where j.ctid = candidate.ctid and (j.state in ('queued')) is true
        for update skip locked
      ) job
      union all
      select job.ctid
      from (select * from open_lanes order by rank) lane
      cross join lateral (
        select j.ctid, j.next_run_at, j.created_at
        from durable_job j
        where j.queue = lane.queue
          and j.name = lane.name
          and j.version = lane.version
          and j.priority = levels.priority
          and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
          and j.state = 'queued'
          and j.next_run_at <= (select 1800000000000000::bigint)
          and j.ctid <> all(array(select ctid from candidates))
        order by j.next_run_at, j.created_at
        limit 100
        for update of j skip locked
      ) job
    ) locked
    limit 100
  ) due
  limit (select 10::bigint)
),
started as (
  update durable_job j
  set state = 'running', attempt_token = '<random token prefix>' || encode(tidsend(j.ctid), 'hex'),
    executor_id = 'executor-1', attempt_count = j.attempt_count + 1, started_at = 1800000000000000,
    finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1
  where j.ctid = any(array(select ctid from due))
    and (j.state in ('queued')) is true
    and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
    and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
  returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
    attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
    trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
    coalesce(payload_override, payload) as payload, scope_hash, executor_id, started_at, limit_key,
    ctid as row_id
),
attempts as (
  insert into durable_job_attempt as stored (
    scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
    result_ref, started_at, ended_at, limit_key
  )
  select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
    null, j.started_at, null, nullif(j.limit_key, '')
  from started j
  where true and (j.keep is null or j.attempt_count > 1)
  on conflict (scope_hash, job_id, ordinal) do update
  set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
    log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
    token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
    progress = excluded.progress, progress_message = excluded.progress_message,
    failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
    ended_at = excluded.ended_at, limit_key = excluded.limit_key
)
select scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts, attempt_limit,
  failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata, trace_parent,
  trace_state, created_at, keep, failure_reason, failure, subject, payload, limit_key, row_id
from started;

-- ==== Claim from several queues, each with its own slots (claimFromQueues) ====

with due as (
  select ctid
  from (
    select due.ctid
    from json_to_recordset(
      '[{"slots":10,"levels":[{"priority":0,"depth":10,"lanes":[{"queue":"default","name":"mail.send","version":"1","has_limit":false,"next_run_at":0,"created_at":0}]}]},{"slots":2,"levels":[{"priority":0,"depth":2,"lanes":[{"queue":"reports","name":"mail.send","version":"1","has_limit":false,"next_run_at":0,"created_at":0}]}]}]'::json
    ) as queues(slots bigint, levels json)
    cross join lateral (
      select ctid
      from (
        select locked.ctid
        from json_to_recordset(queues.levels) as levels(priority integer, depth bigint, lanes json)
        cross join lateral (
          with heads as (
            select lane.queue, lane.name, lane.version, head.*,
              row_number() over (order by head.next_run_at, head.created_at) as rank
            from json_to_recordset(levels.lanes) as lane(
              queue varchar, name varchar, version varchar, has_limit boolean, next_run_at bigint,
              created_at bigint
            )
            cross join lateral (
              select due.*, row_number() over (rows unbounded preceding) as depth
              from (
                select j.ctid, j.next_run_at, j.created_at
                from durable_job j
                where j.queue = lane.queue
                  and j.name = lane.name
                  and j.version = lane.version
                  and j.priority = levels.priority
                  and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
                  and j.state = 'queued'
                  and j.next_run_at <= (select 1800000000000000::bigint)
                order by j.next_run_at, j.created_at
                limit 100
              ) due
              limit levels.depth
            ) head
            where not exists (
              select 1
              from durable_job_queue q
              where q.name = lane.queue and (q.paused or (q.max_running is not null and not (lane.has_limit)))
            )
          ),
          open_lanes as (select * from heads where heads.depth = levels.depth),
          candidates as (
            select ctid, next_run_at, created_at
            from heads
            union
            select more.*
            from open_lanes lane
            cross join lateral (
              select *
              from (
                select j.ctid, j.next_run_at, j.created_at
                from durable_job j
                where j.queue = lane.queue
                  and j.name = lane.name
                  and j.version = lane.version
                  and j.priority = levels.priority
                  and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
                  and j.state = 'queued'
                  and j.next_run_at <= (select 1800000000000000::bigint)
                order by j.next_run_at, j.created_at
                limit 100
              ) due
              limit queues.slots - lane.rank + 1
            ) more
            where lane.rank < queues.slots
          )
          select job.ctid
          from (select ctid from candidates order by next_run_at, created_at) candidate
          cross join lateral (
            select j.ctid
            from durable_job j
            where j.ctid = candidate.ctid and (j.state in ('queued')) is true
            for update skip locked
          ) job
          union all
          select job.ctid
          from (select * from open_lanes order by rank) lane
          cross join lateral (
            select j.ctid, j.next_run_at, j.created_at
            from durable_job j
            where j.queue = lane.queue
              and j.name = lane.name
              and j.version = lane.version
              and j.priority = levels.priority
              and (j.next_run_at, j.created_at) >= (lane.next_run_at, lane.created_at)
              and j.state = 'queued'
              and j.next_run_at <= (select 1800000000000000::bigint)
              and j.ctid <> all(array(select ctid from candidates))
            order by j.next_run_at, j.created_at
            limit 100
            for update of j skip locked
          ) job
        ) locked
        limit 100
      ) due
      limit queues.slots
    ) due
    limit 100
  ) due
  limit (select 12::bigint)
),
started as (
  update durable_job j
  set state = 'running', attempt_token = '<random token prefix>' || encode(tidsend(j.ctid), 'hex'),
    executor_id = 'executor-1', attempt_count = j.attempt_count + 1, started_at = 1800000000000000,
    finished_at = null, progress = 0, progress_message = null, revision = j.revision + 1
  where j.ctid = any(array(select ctid from due))
    and (j.state in ('queued')) is true
    and (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit)
    and exists (select 1 from durable_executor e where e.id = 'executor-1' and e.state = 'active')
  returning scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts,
    attempt_limit, failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata,
    trace_parent, trace_state, created_at, keep, failure_reason, failure, subject,
    coalesce(payload_override, payload) as payload, scope_hash, executor_id, started_at, limit_key,
    ctid as row_id
),
attempts as (
  insert into durable_job_attempt as stored (
    scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
    result_ref, started_at, ended_at, limit_key
  )
  select j.scope_hash, j.id, j.attempt_count, j.attempt_token, j.executor_id, 'running', 0, null, null, null,
    null, j.started_at, null, nullif(j.limit_key, '')
  from started j
  where true and (j.keep is null or j.attempt_count > 1)
  on conflict (scope_hash, job_id, ordinal) do update
  set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
    log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
    token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
    progress = excluded.progress, progress_message = excluded.progress_message,
    failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
    ended_at = excluded.ended_at, limit_key = excluded.limit_key
)
select scope, id, attempt_count, attempt_token, name, version, queue, priority, max_attempts, attempt_limit,
  failure_count, on_interrupt, timeout_ms, retry_policy, retry_until, next_run_at, metadata, trace_parent,
  trace_state, created_at, keep, failure_reason, failure, subject, payload, limit_key, row_id
from started;

-- ==== Settlement of successes (settleSuccesses) ====

with ended as (
  update durable_job j
  set state = 'succeeded', attempt_token = null, executor_id = null, failure_reason = null,
    finished_at = 1800000000000000, unique_hash = null, revision = j.revision + 1
  from (
    select l.ctid as row_id, l.attempt_token as token, l.executor_id
    from durable_job l
    where l.ctid = any((select '{"(0,1)"}'::tid[])::tid[])
      and (l.attempt_token in (select unnest('{token-1}'::text[]))) is true
      and (l.state in ('running')) is true
      and l.cancel_requested_at is null
    for update of l skip locked
  ) locked
  where j.ctid = locked.row_id
  returning j.scope_hash, j.id, j.attempt_count, locked.token, locked.executor_id, j.progress,
    j.progress_message, j.result_ref, coalesce(j.started_at, j.next_run_at) as started_at, j.dedupe_hash
),
attempts as (
  insert into durable_job_attempt as stored (
    scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error,
    result_ref, started_at, ended_at
  )
  select scope_hash, id, attempt_count, token, executor_id, 'succeeded', progress, progress_message, null,
    null, result_ref, started_at, 1800000000000000::bigint
  from ended
  on conflict (scope_hash, job_id, ordinal) do update
  set started_at = case when stored.token = excluded.token then stored.started_at else excluded.started_at end,
    log = coalesce(excluded.log, case when stored.token = excluded.token then stored.log end),
    token = excluded.token, executor_id = excluded.executor_id, state = excluded.state,
    progress = excluded.progress, progress_message = excluded.progress_message,
    failure_reason = excluded.failure_reason, error = excluded.error, result_ref = excluded.result_ref,
    ended_at = excluded.ended_at
)
select string_agg(token, ',') as tokens, string_agg(dedupe_hash, ',') as dedupe_hashes,
  string_agg(token, ',') filter (
    where ended.id in (
      select d.parent_id
      from durable_job_dependency d
      where d.scope_hash = ended.scope_hash and d.parent_id between ended.id and ended.id
      order by d.parent_id
      limit 1
    )
  ) as parents
from ended;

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
  cross join lateral (
    select *
    from (
      (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (1 = 1) and j.queue >= queues.queue and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
    ) as firsts
    limit 1
  ) j
  union all
  select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at,
    (j.cancel_requested_at is null and j.attempt_count < j.attempt_limit),
    case when (j.name, j.version) in (select name, version from definitions) then true else false end,
    case when j.next_run_at > 1800000000000000 then 0 when j.priority <= null then 10 else 1 end + case when j.queue = lanes.queue
    and j.name = lanes.name
    and j.version = lanes.version then lanes.depth else 0 end
  from lanes
  cross join lateral (
    select *
    from (
      (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (lanes.is_requested and lanes.depth < 10)
          and j.queue = lanes.queue
          and j.name = lanes.name
          and j.version = lanes.version
          and j.priority < lanes.priority
          and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
      union all (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (
          not lanes.is_requested
          or lanes.name in (select name from definitions group by name having count(*) > 1)
        )
          and j.queue = lanes.queue
          and j.name = lanes.name
          and j.version > lanes.version
          and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
      union all (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (lanes.is_requested) and j.queue = lanes.queue and j.name > lanes.name and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
      union all (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (not lanes.is_requested)
          and j.queue = lanes.queue
          and j.name >= (select min(d.name) from definitions d where d.name > lanes.name)
          and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
      union all (
        select j.queue, j.name, j.version, j.priority, j.next_run_at, j.created_at, j.cancel_requested_at,
          j.attempt_count, j.attempt_limit
        from durable_job j
        where (1 = 1) and j.queue > lanes.queue and j.state = 'queued'
        order by j.queue, j.name, j.version, j.priority desc, j.next_run_at, j.created_at
        limit 1
      )
    ) as firsts
    limit 1
  ) j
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
