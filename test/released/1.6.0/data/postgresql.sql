create table "mikro_orm_migrations" ("id" serial primary key, "name" varchar(255) not null, "executed_at" timestamptz(6) not null default current_timestamp(6));

create table "durable_job" ( "scope_hash" varchar(64) not null, "id" varchar(128) not null, "scope" text not null, "name" varchar(255) not null, "version" varchar(64) not null, "payload" text not null, "payload_override" text null, "queue" varchar(255) not null, "priority" int not null, "max_attempts" int not null, "attempt_limit" int not null, "initial_not_before" bigint null, "next_run_at" bigint not null, "state" varchar(16) not null, "attempt_count" int not null, "failure_count" int not null, "attempt_token" varchar(36) null, "executor_id" varchar(128) null, "on_interrupt" varchar(16) not null, "timeout_ms" int null, "retry_policy" text null, "retry_until" bigint null, "progress" int not null, "progress_message" text null, "cancel_requested_at" bigint null, "cancel_reason" text null, "result_ref" text null, "failure_reason" varchar(32) null, "last_error" text null, "unique_key" varchar(255) null, "unique_hash" varchar(64) null, "recurring_id" varchar(255) null, "trace_parent" varchar(128) null, "trace_state" varchar(512) null, "metadata" text null, "changed_by" varchar(255) null, "revision" int not null, "created_at" bigint not null, "finished_at" bigint null, primary key ("scope_hash", "id"), constraint "durable_job_state_check" check (((state)::text = any ('{awaiting,queued,running,succeeded,failed,cancelled,interrupted}'::text[])) is true), constraint "durable_job_queued_check" check (state <> 'queued' or (attempt_token is null and cancel_requested_at is null and attempt_count < attempt_limit)), constraint "durable_job_running_check" check (state <> 'running' or (attempt_token is not null and executor_id is not null)), constraint "durable_job_finished_check" check ((finished_at is not null) = (((state)::text = any ('{succeeded,failed,cancelled,interrupted}'::text[])) is true)), constraint "durable_job_unique_check" check (finished_at is null or unique_hash is null), constraint "durable_job_result_check" check (state <> 'cancelled' or result_ref is null), constraint "durable_job_progress_check" check (progress >= 0 and progress <= 100) );

create index if not exists "durable_job_claim" on "durable_job" (queue, name, version, priority desc, next_run_at, created_at) where state = 'queued';

create index if not exists "durable_job_running_executor" on "durable_job" (executor_id) where state = 'running';

create index if not exists "durable_job_running_queue" on "durable_job" (queue) where state = 'running';

create unique index "durable_job_unique" on "durable_job" (unique_hash) where unique_hash is not null;

create index if not exists "durable_job_finished" on "durable_job" (state, finished_at) where finished_at is not null;

create index if not exists "durable_job_listing" on "durable_job" (created_at desc);

create table "durable_job_attempt" ( "scope_hash" varchar(64) not null, "job_id" varchar(128) not null, "ordinal" int not null, "token" varchar(36) not null, "executor_id" varchar(128) not null, "state" varchar(16) not null, "progress" int not null, "progress_message" text null, "failure_reason" varchar(32) null, "error" text null, "result_ref" text null, "started_at" bigint not null, "ended_at" bigint null, primary key ("scope_hash", "job_id", "ordinal"), constraint "durable_job_attempt_state_check" check (((state)::text = any ('{running,succeeded,failed,cancelled,interrupted,snoozed}'::text[])) is true), constraint "durable_job_attempt_ended_check" check ((ended_at is null) = (state = 'running')), constraint "durable_job_attempt_result_check" check (state <> 'cancelled' or result_ref is null), constraint "durable_job_attempt_progress_check" check (progress >= 0 and progress <= 100) );

create table "durable_executor" ( "id" varchar(128) not null, "name" varchar(255) not null, "host" varchar(255) not null, "state" varchar(16) not null, "lease_until" bigint null, "started_at" bigint not null, "metadata" text null, primary key ("id"), constraint "durable_executor_state_check" check (((state)::text = any ('{active,lapsed,stopped}'::text[])) is true) );

create table "durable_inbox_message" ( "message_id" varchar(255) not null, "consumer" varchar(255) not null, "name" varchar(255) not null, "version" varchar(64) not null, "content_hash" varchar(64) not null, "state" varchar(16) not null, "token" varchar(36) null, "lease_until" bigint null, "failure_count" int not null, "next_attempt_at" bigint null, "last_error" text null, "received_at" bigint not null, "finished_at" bigint null, primary key ("message_id", "consumer"), constraint "durable_inbox_message_state_check" check (((state)::text = any ('{processing,processed,failed,dead_lettered}'::text[])) is true), constraint "durable_inbox_message_processing_check" check (state <> 'processing' or (token is not null and lease_until is not null)) );

create index if not exists "durable_inbox_message_finished" on "durable_inbox_message" (state, finished_at) where finished_at is not null;

create table "durable_outbox_message" ( "id" varchar(255) not null, "destination" varchar(255) null, "name" varchar(255) not null, "version" varchar(64) not null, "document" text not null, "document_sha256" varchar(64) not null, "state" varchar(16) not null, "lock_token" varchar(36) null, "lease_until" bigint null, "lease_epoch" int not null, "send_count" int not null, "failure_count" int not null, "next_send_at" bigint not null, "send_deadline" bigint null, "stop_code" varchar(32) null, "receipt" text null, "correlation_id" varchar(255) null, "trace_parent" varchar(128) null, "trace_state" varchar(512) null, "created_at" bigint not null, "finished_at" bigint null, primary key ("id"), constraint "durable_outbox_message_state_check" check (((state)::text = any ('{pending,sending,sent,review}'::text[])) is true), constraint "durable_outbox_message_sending_check" check (state <> 'sending' or (lock_token is not null and lease_until is not null)) );

create index if not exists "durable_outbox_message_unsent" on "durable_outbox_message" (state, next_send_at, created_at, id) where state = 'pending' or state = 'sending';

create index if not exists "durable_outbox_message_finished" on "durable_outbox_message" (state, finished_at) where finished_at is not null;

alter table "durable_job" add column if not exists "initial_queue" varchar(255) null;

create index if not exists "durable_job_awaiting" on "durable_job" (scope_hash, id) where state = 'awaiting';

create index if not exists "durable_job_recurring" on "durable_job" (scope_hash, recurring_id, created_at desc) where recurring_id is not null;

create index if not exists "durable_job_recurring_active" on "durable_job" (scope_hash, recurring_id) where recurring_id is not null and finished_at is null;

create table "durable_job_dependency" ( "scope_hash" varchar(64) not null, "job_id" varchar(128) not null, "parent_id" varchar(128) not null, primary key ("scope_hash", "job_id", "parent_id") );

create index if not exists "durable_job_dependency_resolve" on "durable_job_dependency" (scope_hash, parent_id, job_id);

create table "durable_job_queue" ( "name" varchar(255) not null, "paused" boolean not null, "max_running" int null, "changed_by" varchar(255) null, "updated_at" bigint not null, primary key ("name"), constraint "durable_job_queue_cap_check" check (max_running is null or max_running >= 1) );

create table "durable_recurring_job" ( "scope_hash" varchar(64) not null, "id" varchar(128) not null, "scope" text not null, "cron" varchar(255) not null, "time_zone" varchar(64) not null, "name" varchar(255) not null, "version" varchar(64) not null, "payload" text not null, "queue" varchar(255) not null, "priority" int not null, "max_attempts" int not null, "timeout_ms" int null, "retry_policy" text null, "lifetime_ms" bigint null, "on_interrupt" varchar(16) not null, "metadata" text null, "missed" varchar(16) not null, "missed_limit" int null, "overlap" varchar(16) not null, "next_fire_at" bigint null, "last_fire_at" bigint null, "paused" boolean not null, "created_at" bigint not null, "updated_at" bigint not null, primary key ("scope_hash", "id"), constraint "durable_recurring_job_interrupt_check" check (((on_interrupt)::text = any ('{hold,requeue}'::text[])) is true), constraint "durable_recurring_job_missed_check" check (((missed)::text = any ('{one,none,all}'::text[])) is true), constraint "durable_recurring_job_limit_check" check (missed_limit is null or (missed = 'all' and missed_limit >= 1)), constraint "durable_recurring_job_overlap_check" check (((overlap)::text = any ('{queue,skip}'::text[])) is true) );

create index if not exists "durable_recurring_job_due" on "durable_recurring_job" (next_fire_at) where not paused and next_fire_at is not null;

create table "durable_idempotency_claim" ( "key_hash" varchar(64) not null, "scope" text not null, "key" varchar(255) not null, "state" varchar(16) not null, "owner_job_id" varchar(128) not null, "owner_token" varchar(36) not null, "claim_expires_at" bigint null, "result_expires_at" bigint null, "value" text null, primary key ("key_hash"), constraint "durable_idempotency_claim_state_check" check (((state)::text = any ('{in_progress,completed}'::text[])) is true), constraint "durable_idempotency_claim_progress_check" check ((claim_expires_at is not null) = (state = 'in_progress')), constraint "durable_idempotency_claim_result_check" check ((result_expires_at is not null) = (state = 'completed')), constraint "durable_idempotency_claim_value_check" check (value is null or state = 'completed') );

create index if not exists "durable_idempotency_claim_results" on "durable_idempotency_claim" (result_expires_at) where result_expires_at is not null;

create index if not exists "durable_idempotency_claim_claims" on "durable_idempotency_claim" (claim_expires_at) where claim_expires_at is not null;

alter table "durable_outbox_message" add column if not exists "ordering_key" varchar(255) null, add column if not exists "last_error" text null, add column if not exists "changed_by" varchar(255) null;

create index if not exists "durable_outbox_message_due" on "durable_outbox_message" (next_send_at) where ordering_key is null and (state = 'pending' or state = 'sending');

create index if not exists "durable_outbox_message_key" on "durable_outbox_message" (ordering_key, created_at) where ordering_key is not null and finished_at is null;

create index if not exists "durable_outbox_message_review" on "durable_outbox_message" (created_at) where state = 'review';

alter table "durable_job" add column if not exists "started_at" bigint null, add column if not exists "keep" varchar(16) null, drop constraint "durable_job_state_check", drop constraint "durable_job_queued_check", drop constraint "durable_job_running_check", drop constraint "durable_job_finished_check", drop constraint "durable_job_unique_check", drop constraint "durable_job_result_check", drop constraint "durable_job_progress_check";

alter table "durable_job_attempt" drop constraint "durable_job_attempt_state_check", drop constraint "durable_job_attempt_ended_check", drop constraint "durable_job_attempt_result_check", drop constraint "durable_job_attempt_progress_check";

create index if not exists "durable_job_running" on "durable_job" (queue, executor_id) where state = 'running';

drop index "durable_job_running_queue", "durable_job_running_executor";

create table "durable_job_audit" ( "id" varchar(36) not null, "at" bigint not null, "actor" varchar(255) not null, "action" varchar(32) not null, "scope_hash" varchar(64) null, "scope" text null, "target" varchar(255) null, "answer" varchar(32) null, "call_id" varchar(36) null, "details" text null, primary key ("id") );

create index if not exists "durable_job_audit_target" on "durable_job_audit" (scope_hash, target, id);

create index if not exists "durable_job_audit_call" on "durable_job_audit" (call_id, id) where call_id is not null;

create table "durable_job_statistics" ( "since" bigint not null, "executor_id" varchar(128) not null, "numbers" text not null, primary key ("since", "executor_id") );

alter table "durable_job" add column if not exists "result" text null, add column if not exists "dedupe_hash" varchar(64) null, add column if not exists "dedupe" text null, add column if not exists "failure" text null;

create index if not exists "durable_job_dedupe" on "durable_job" (dedupe_hash) where dedupe_hash is not null and unique_hash is null and finished_at is null;

alter table "durable_job" add column if not exists "limit_key" varchar(128) null;

alter table "durable_job_attempt" add column if not exists "limit_key" varchar(128) null;

alter table "durable_recurring_job" add column if not exists "limit_key" varchar(128) null;

alter table "durable_job" add column if not exists "failure_limit_key" varchar(128) null;

alter table "durable_recurring_job" add column if not exists "failure_limit_key" varchar(128) null;

create index if not exists "durable_job_key_claim" on "durable_job" (queue, name, version, priority desc, limit_key, next_run_at, created_at) where (state in ('queued')) is true and limit_key is not null;

create index if not exists "durable_job_key_running" on "durable_job" (limit_key) where (state in ('running')) is true and limit_key is not null;

create index if not exists "durable_job_key_order" on "durable_job" (limit_key, created_at, scope_hash, id) where limit_key is not null and (finished_at is null or state = 'interrupted');

create index if not exists "durable_job_attempt_key" on "durable_job_attempt" (limit_key, started_at) where limit_key is not null;

create index if not exists "durable_job_attempt_keyed" on "durable_job_attempt" (started_at) where length(limit_key) > 0;

create table "durable_job_key" ( "limit_key" varchar(128) not null, "paused" boolean not null, "max_running" int null, "max_starts" int null, "period_ms" int null, "changed_by" varchar(255) null, "updated_at" bigint null, primary key ("limit_key"), constraint "durable_job_key_running_check" check (max_running is null or max_running >= 1), constraint "durable_job_key_rate_check" check ((max_starts is null) = (period_ms is null)) );

create index if not exists "durable_job_key_set" on "durable_job_key" (limit_key) where paused or max_running is not null or max_starts is not null;

create table "durable_job_step" ( "scope_hash" varchar(64) not null, "job_id" varchar(128) not null, "job_created_at" bigint not null, "name" varchar(128) not null, "kind" varchar(16) not null, "state" varchar(16) not null, "value" text null, "deadline" bigint null, "total" int not null, "batch_id" varchar(128) null, "created_at" bigint not null, "updated_at" bigint not null, primary key ("scope_hash", "job_id", "job_created_at", "name") );

create index if not exists "durable_job_step_batch" on "durable_job_step" (state, batch_id) where batch_id is not null;

alter table "durable_job" add column if not exists "subject" varchar(255) null, add column if not exists "copy_of" varchar(128) null;

alter table "durable_job_attempt" add column if not exists "log" text null;

alter table "durable_recurring_job" add column if not exists "subject" varchar(255) null;

create index if not exists "durable_job_subject" on "durable_job" (subject, scope_hash, finished_at) where subject is not null;

create table "durable_inbox_content" ( "message_id" varchar(255) not null, "consumer" varchar(255) not null, "source" varchar(255) not null, "ordering_key" varchar(255) null, "ordered" boolean not null, "ordinal" bigint not null, "state" varchar(16) not null, "due_at" bigint null, "token" varchar(36) null, "document" text not null, primary key ("message_id", "consumer") );

create index if not exists "durable_inbox_content_due" on "durable_inbox_content" (consumer, due_at, ordinal, message_id) where due_at is not null;

create index if not exists "durable_inbox_content_key" on "durable_inbox_content" (ordering_key, consumer, state, ordinal);

create index if not exists "durable_inbox_content_order" on "durable_inbox_content" (consumer, ordinal);

insert into mikro_orm_migrations (name) values
('Migration20261130000000_durable_jobs'),
('Migration20261130000001_durable_dependencies_queues_recurring'),
('Migration20261130000002_durable_idempotency'),
('Migration20261130000003_durable_relay'),
('Migration20261130000004_durable_keep'),
('Migration20261130000005_durable_audit'),
('Migration20261130000006_durable_results_dedupe'),
('Migration20261130000007_durable_limits'),
('Migration20261130000008_durable_steps'),
('Migration20261130000009_durable_mysql'),
('Migration20261130000010_durable_subjects_logs'),
('Migration20261130000011_durable_inbox_content');

insert into durable_executor (id, name, host, state, lease_until, started_at, metadata) values
('00000000-0000-4000-8000-000000000001', 'kiosk-1', 'alpha', 'stopped', 1798113683000000, 1798113600000000, '{"definitions":[{"name":"order.work","version":"1"},{"name":"order.work","version":"2"}],"queues":null,"concurrency":1,"retentionMs":{"succeeded":2592000000,"failed":null,"cancelled":2592000000,"interrupted":null,"audit":31536000000}}'),
('00000000-0000-4000-8000-000000000002', 'kiosk-2', 'alpha', 'active', 1798113683000000, 1798113600000000, '{"definitions":[{"name":"order.work","version":"1"},{"name":"order.work","version":"2"}],"queues":["leased"],"concurrency":8,"retentionMs":{"succeeded":2592000000,"failed":null,"cancelled":2592000000,"interrupted":null,"audit":31536000000}}'),
('00000000-0000-4000-8000-000000000003', 'kiosk-3', 'alpha', 'active', null, 1798113600000000, '{"definitions":[{"name":"order.work","version":"1"},{"name":"order.work","version":"2"}],"queues":["unleased"],"concurrency":8,"retentionMs":{"succeeded":2592000000,"failed":null,"cancelled":2592000000,"interrupted":null,"audit":31536000000}}'),
('kiosk-0', 'kiosk-0', 'beta', 'lapsed', 1798113600000000, 1798113600000000, '{}'),
('kiosk-4', 'kiosk-4', 'gamma', 'active', 1798113660000000, 1798113600000000, '{}');

insert into durable_idempotency_claim (key_hash, scope, key, state, owner_job_id, owner_token, claim_expires_at, result_expires_at, value) values
('2c9d16db92b8a47432a7827482c1f3d86a39c67bb4be5af1fb889b4d7cf9188d', 'shop/Zürich 🛍', 'charge:unleased', 'in_progress', 'unleased-once', '00000000-0000-4000-8000-000000000004', 1798200000000000, null, null),
('6f6da66013dd21b808d915a12832b1c51d0dac84c9ab33e60975e5c193527121', 'shop/Zürich 🛍', 'charge:order-1', 'completed', 'retrying', '00000000-0000-4000-8000-000000000005', null, 1805889600000000, '{"receipt":"receipt № 7"}'),
('aa8c1d408b0e28e763104f4d4d1c396c21923fcaa48a3d442b85087f16273cd2', 'shop/Zürich 🛍', 'charge:leased', 'in_progress', 'leased-once', '00000000-0000-4000-8000-000000000006', 1798200000000000, null, null);

insert into durable_inbox_content (message_id, consumer, source, ordering_key, ordered, ordinal, state, due_at, token, document) values
('replaying', 'billing', 'billing/billing', 'order:1/ü', true, '2', 'queued', 1798113600000000, null, '{"place":{"lane":"6430f1516ce4","position":2,"sentAt":1798000000000001},"key":"order:1/ü","content":"{\"order\":\"replaying ü\"}","isKeyExplicit":false,"trace":{"traceParent":"00-11111111111111111111111111111111-2222222222222222-01"},"added":"/w9vIgZ0ZW5hbnRcCgRhY21lewE="}'),
('stored', 'billing', 'billing/billing', 'order:1/ü', true, '1', 'stored', null, null, '{"place":{"lane":"6430f1516ce4","position":1,"sentAt":1798000000000000},"key":"order:1/ü","content":"{\"order\":\"stored ü\"}","isKeyExplicit":false,"trace":{"traceParent":"00-11111111111111111111111111111111-2222222222222222-01"},"added":"/w9vIgZ0ZW5hbnRcCgRhY21lewE="}'),
('unreadable:4fa432a9689e7869e451fdef1de6aca419405795aacafd4a5304e92043d90e22', 'billing', 'billing/billing', null, false, '3', 'unreadable', null, null, '{"place":{"lane":"6430f1516ce4","position":3,"sentAt":1798000000000002},"key":null,"content":"{}","isKeyExplicit":false,"trace":{}}');

insert into durable_inbox_message (message_id, consumer, name, version, content_hash, state, token, lease_until, failure_count, next_attempt_at, last_error, received_at, finished_at) values
('dead', 'shop', 'order.placed', '1', '252346d83064fac6a2ceaa3524ebc5b692579186b9b98d987055ac843e073d10', 'dead_lettered', null, null, 1, null, 'PermanentError: unreadable ␀', 1798113600000000, 1798113600000000),
('failed', 'shop', 'order.placed', '1', '89072a3c2f9a74a3099851445b5d6a5e317bee3dee15d0b85d31b7a7aeb5bd8b', 'failed', null, null, 1, 1798113602000000, 'Error: the warehouse is closed', 1798113600000000, null),
('processed', 'shop', 'order.placed', '1', '4e236bc3ebd2b62aaf9624929daf44b4e851b955ba1161ed2f9f2bbd51284ae3', 'processed', null, null, 0, null, null, 1798113600000000, 1798113600000000),
('processing', 'shop', 'order.placed', '1', '2d7d90b8d26a5dd8faffc6a0de8ff704f7c7c58fd549f618fc8bd71692350722', 'processing', '00000000-0000-4000-8000-000000000007', 1798113660000000, 0, null, null, 1798113600000000, null),
('replaying', 'billing', 'order.paid', '1', 'ff201d2eebf9a18f376d6cbb54187ab139e011badcb5b5af916403a67f746222', 'dead_lettered', null, null, 1, null, 'PermanentError: no such order', 1798113600000000, 1798113600000000),
('stored', 'billing', 'order.paid', '1', '5d503fc06a603ee911ac60cbf4d6fd5f61db84572059b13f440bea1739d22221', 'dead_lettered', null, null, 1, null, 'PermanentError: no such order', 1798113600000000, 1798113600000000),
('unreadable:4fa432a9689e7869e451fdef1de6aca419405795aacafd4a5304e92043d90e22', 'billing', 'unreadable', 'utf8', '44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a', 'dead_lettered', null, null, 1, null, 'InvalidMessageError: Invalid message: `content` must be a string: call `JSON.stringify()` on an object, or `toString()` on a Buffer. The consumer''s `read` option turns a delivery into a message.', 1798113600000000, 1798113600000000);

insert into durable_job (scope_hash, id, scope, name, version, payload, payload_override, queue, priority, max_attempts, attempt_limit, initial_not_before, next_run_at, state, attempt_count, failure_count, attempt_token, executor_id, on_interrupt, timeout_ms, retry_policy, retry_until, progress, progress_message, cancel_requested_at, cancel_reason, result_ref, failure_reason, last_error, unique_key, unique_hash, recurring_id, trace_parent, trace_state, metadata, changed_by, revision, created_at, finished_at, initial_queue, started_at, keep, result, dedupe_hash, dedupe, failure, limit_key, failure_limit_key, subject, copy_of) values
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', '00000000-0000-4000-8000-000000000008', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"count the cash"}', null, 'default', 0, 3, 3, null, 1798113600000000, 'queued', 0, 0, null, null, 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, 'nightly', null, null, '{"kind":"nightly"}', null, 1, 1798113600000018, null, null, null, null, null, null, null, null, null, null, 'till:1', null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“awaiting” 漢字 🎁"}', null, 'default', 0, 10, 10, null, 1798113600000000, 'awaiting', 0, 0, null, null, 'hold', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 1, 1798113600000027, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting-child', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“awaiting-child” 漢字 🎁"}', null, 'default', 0, 10, 10, null, 1798113600000000, 'awaiting', 0, 0, null, null, 'hold', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 1, 1798113600000029, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting-interrupted', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“awaiting-interrupted” 漢字 🎁"}', null, 'default', 0, 3, 3, null, 1798113600000000, 'awaiting', 0, 0, null, null, 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 1, 1798113600000028, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'cancelled', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“cancelled” 漢字 🎁"}', null, 'default', 0, 10, 10, null, 1798113600000000, 'cancelled', 0, 0, null, null, 'hold', null, null, null, 0, null, 1798113600000000, 'no longer wanted – “sorry”', null, 'cancel_requested', null, 'order-3', null, null, null, null, null, 'desk@zürich', 2, 1798113600000011, 1798113600000000, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'claimed-held', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“claimed-held” 漢字 🎁"}', null, 'claimed', 0, 10, 10, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000009', 'kiosk-4', 'hold', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 2, 1798113600000030, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'claimed-requeued', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“claimed-requeued” 漢字 🎁"}', null, 'claimed', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000010', 'kiosk-4', 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 2, 1798113600000031, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'claimed-without-attempt', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“claimed-without-attempt” 漢字 🎁"}', null, 'claimed', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000011', 'kiosk-4', 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 2, 1798113600000032, null, null, 1798113600000000, 'job', null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'copy', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“succeeded” 漢字 🎁"}', null, 'default', 5, 10, 10, null, 1798113600000000, 'cancelled', 0, 0, null, null, 'hold', null, null, null, 0, null, 1798113600000000, null, null, 'cancel_requested', null, null, null, null, '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', 'vendor=1', '{"by":"kiosk-1","order-1":"ü"}', null, 3, 1798113600000014, 1798113600000000, null, null, null, null, null, null, null, null, null, 'order:1/ü', 'succeeded'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'exhausted', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“exhausted” 漢字 🎁"}', null, 'mail', 0, 1, 1, null, 1798113600000000, 'failed', 1, 1, null, null, 'hold', null, null, null, 40, 'packed ✓', null, null, null, 'attempts_exhausted', 'Error: the printer says ''empty''', null, null, null, null, null, null, null, 3, 1798113600000002, 1798113600000000, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'failed', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“failed” 漢字 🎁"}', null, 'default', 0, 3, 3, null, 1798113600000000, 'failed', 1, 1, null, null, 'requeue', null, null, null, 40, 'packed ✓', null, null, null, 'permanent_error', 'PermanentError: the address is unknown ✗', null, null, null, null, null, null, null, 3, 1798113600000001, 1798113600000000, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-held', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“leased-held” 漢字 🎁"}', null, 'leased', 0, 10, 10, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000012', '00000000-0000-4000-8000-000000000002', 'hold', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000019, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-interrupted', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“leased-interrupted” 漢字 🎁"}', null, 'leased', 0, 10, 10, null, 1798113600000000, 'interrupted', 1, 0, null, null, 'hold', null, null, null, 25, 'at work …', null, null, null, 'shutdown', null, null, null, null, null, null, null, null, 4, 1798113600000022, 1798113600000000, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-once', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“leased-once” 漢字 🎁"}', null, 'leased', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000006', '00000000-0000-4000-8000-000000000002', 'requeue', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, '{"once":"charge:leased"}', null, 3, 1798113600000021, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-requeued', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“leased-requeued” 漢字 🎁"}', null, 'leased', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000013', '00000000-0000-4000-8000-000000000002', 'requeue', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000020, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'paused', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“paused” 漢字 🎁"}', null, 'reports', 0, 10, 10, null, 1798113600000000, 'queued', 0, 0, null, null, 'hold', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 1, 1798113600000008, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'queued', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“queued” 漢字 🎁"}', null, 'default', -1, 10, 10, null, 1798113600000000, 'queued', 0, 0, null, null, 'hold', 90000, 'false', null, 0, null, null, null, null, null, null, 'order-2/ü', '8cac6c8a5ecd51d3d8ffa01397585e2d92259829b56f11e0ab6c2e02009d7d7c', null, null, null, null, null, 1, 1798113600000007, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'repaired', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“repaired” 漢字 🎁"}', '{"text":"repaired ✔"}', 'repairs', 7, 3, 4, null, 1798113600000000, 'queued', 1, 0, null, null, 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, 'desk@zürich', 4, 1798113600000005, null, 'default', 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'retrying', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“retrying” 漢字 🎁"}', null, 'default', 0, 10, 10, null, 1798113780000000, 'queued', 1, 1, null, null, 'hold', null, '{"baseMs":180000,"factor":2,"capMs":600000,"jitter":0,"lifetimeMs":259200000}', 1798372800000000, 40, 'packed ✓', null, null, null, 'handler_error', 'Error: the printer says ''empty''', null, null, null, null, null, '{"once":"charge:order-1"}', null, 3, 1798113600000003, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'scheduled', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“scheduled” 漢字 🎁"}', null, 'default', 0, 10, 10, 1798187400123000, 1798187400123000, 'queued', 0, 0, null, null, 'requeue', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 1, 1798113600000009, null, null, null, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'snoozed', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“snoozed” 漢字 🎁"}', null, 'default', 0, 10, 11, null, 1798200000000000, 'queued', 1, 0, null, null, 'hold', null, null, null, 40, 'packed ✓', null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000004, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'succeeded', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“succeeded” 漢字 🎁"}', null, 'default', 5, 10, 10, null, 1798113600000000, 'succeeded', 1, 0, null, null, 'hold', null, null, null, 100, 'packed ✓', null, null, 'receipt/№-7', null, null, null, null, null, '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', 'vendor=1', '{"by":"kiosk-1","order-1":"ü"}', null, 3, 1798113600000000, 1798113600000000, null, 1798113600000000, null, null, null, null, null, null, null, 'order:1/ü', null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'succeeded-without-attempt', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“succeeded-without-attempt” 漢字 🎁"}', null, 'default', 0, 10, 10, null, 1798113600000000, 'succeeded', 1, 0, null, '00000000-0000-4000-8000-000000000001', 'hold', null, null, null, 0, null, null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000006, 1798113600000000, null, 1798113600000000, 'job', null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-cancelled', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“unleased-cancelled” 漢字 🎁"}', null, 'unleased', 0, 10, 10, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000014', '00000000-0000-4000-8000-000000000003', 'hold', null, null, null, 25, 'at work …', 1798113600000000, 'too late …', null, null, null, null, null, null, null, null, null, null, 4, 1798113600000026, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-held', 'shop/Zürich 🛍', 'order.work', '1', '{"text":"“unleased-held” 漢字 🎁"}', null, 'unleased', 0, 10, 10, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000015', '00000000-0000-4000-8000-000000000003', 'hold', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000023, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-once', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“unleased-once” 漢字 🎁"}', null, 'unleased', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000004', '00000000-0000-4000-8000-000000000003', 'requeue', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, '{"once":"charge:unleased"}', null, 3, 1798113600000025, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-requeued', 'shop/Zürich 🛍', 'order.work', '2', '{"text":"“unleased-requeued” 漢字 🎁"}', null, 'unleased', 0, 3, 3, null, 1798113600000000, 'running', 1, 0, '00000000-0000-4000-8000-000000000016', '00000000-0000-4000-8000-000000000003', 'requeue', null, null, null, 25, 'at work …', null, null, null, null, null, null, null, null, null, null, null, null, 3, 1798113600000024, null, null, 1798113600000000, null, null, null, null, null, null, null, null, null);

insert into durable_job_attempt (scope_hash, job_id, ordinal, token, executor_id, state, progress, progress_message, failure_reason, error, result_ref, started_at, ended_at, limit_key, log) values
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'claimed-held', 1, '00000000-0000-4000-8000-000000000009', 'kiosk-4', 'running', 0, null, null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'claimed-requeued', 1, '00000000-0000-4000-8000-000000000010', 'kiosk-4', 'running', 0, null, null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'exhausted', 1, '00000000-0000-4000-8000-000000000017', '00000000-0000-4000-8000-000000000001', 'failed', 40, 'packed ✓', 'attempts_exhausted', 'Error: the printer says ''empty''', null, 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'failed', 1, '00000000-0000-4000-8000-000000000018', '00000000-0000-4000-8000-000000000001', 'failed', 40, 'packed ✓', 'permanent_error', 'PermanentError: the address is unknown ✗', null, 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-held', 1, '00000000-0000-4000-8000-000000000012', '00000000-0000-4000-8000-000000000002', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-interrupted', 1, '00000000-0000-4000-8000-000000000019', '00000000-0000-4000-8000-000000000002', 'interrupted', 25, 'at work …', 'shutdown', null, null, 1798113600000000, 1798113600000000, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-once', 1, '00000000-0000-4000-8000-000000000006', '00000000-0000-4000-8000-000000000002', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'leased-requeued', 1, '00000000-0000-4000-8000-000000000013', '00000000-0000-4000-8000-000000000002', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'repaired', 1, '00000000-0000-4000-8000-000000000020', '00000000-0000-4000-8000-000000000001', 'failed', 40, 'packed ✓', 'permanent_error', 'PermanentError: the address is unknown ✗', null, 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'retrying', 1, '00000000-0000-4000-8000-000000000005', '00000000-0000-4000-8000-000000000001', 'failed', 40, 'packed ✓', 'handler_error', 'Error: the printer says ''empty''', null, 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'snoozed', 1, '00000000-0000-4000-8000-000000000021', '00000000-0000-4000-8000-000000000001', 'snoozed', 40, 'packed ✓', null, null, null, 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'succeeded', 1, '00000000-0000-4000-8000-000000000022', '00000000-0000-4000-8000-000000000001', 'succeeded', 100, 'packed ✓', null, null, 'receipt/№-7', 1798113600000000, 1798113600000000, null, '[1798113600000,"label printed \u2713"]
'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-cancelled', 1, '00000000-0000-4000-8000-000000000014', '00000000-0000-4000-8000-000000000003', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-held', 1, '00000000-0000-4000-8000-000000000015', '00000000-0000-4000-8000-000000000003', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-once', 1, '00000000-0000-4000-8000-000000000004', '00000000-0000-4000-8000-000000000003', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'unleased-requeued', 1, '00000000-0000-4000-8000-000000000016', '00000000-0000-4000-8000-000000000003', 'running', 25, 'at work …', null, null, null, 1798113600000000, null, null, null);

insert into durable_job_audit (id, at, actor, action, scope_hash, scope, target, answer, call_id, details) values
('00000000-0000-4000-8000-000000000023', 1798113600000012, 'desk@zürich', 'cancel', '6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'shop/Zürich 🛍', 'cancelled', 'cancelled', null, '{"reason":"no longer wanted – “sorry”"}'),
('00000000-0000-4000-8000-000000000024', 1798113600000013, 'desk@zürich', 'resurrect', '6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'shop/Zürich 🛍', 'repaired', 'queued', null, '{"priority":7,"queue":"repairs","repaired":true}'),
('00000000-0000-4000-8000-000000000025', 1798113600000015, 'desk@zürich', 'run_again', '6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'shop/Zürich 🛍', 'succeeded', 'queued', null, '{"copyId":"copy"}'),
('00000000-0000-4000-8000-000000000026', 1798113600000016, 'desk@zürich', 'pause_queue', null, null, 'reports', 'done', null, null),
('00000000-0000-4000-8000-000000000027', 1798113600000017, 'desk@zürich', 'limit_key', null, null, 'carrier/süd', 'done', null, '{"concurrency":3,"rate":null}');

insert into durable_job_dependency (scope_hash, job_id, parent_id) values
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting', 'scheduled'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting', 'succeeded'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting-child', 'awaiting'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'awaiting-interrupted', 'leased-interrupted');

insert into durable_job_key (limit_key, paused, max_running, max_starts, period_ms, changed_by, updated_at) values
('carrier/süd', false, 3, null, null, 'desk@zürich', 1798113600000000);

insert into durable_job_queue (name, paused, max_running, changed_by, updated_at) values
('mail', false, 2, null, 1798113600000000),
('reports', true, null, 'desk@zürich', 1798113600000000);

insert into durable_job_statistics (since, executor_id, numbers) values
(1798113600000000, '00000000-0000-4000-8000-000000000001', '[{"queue":"default","name":"order.work","version":"1","started":4,"succeeded":2,"failed":0,"retried":1,"wait":{"0":4},"run":{"0":4}},{"queue":"default","name":"order.work","version":"2","started":2,"succeeded":0,"failed":2,"retried":0,"wait":{"0":2},"run":{"0":2}},{"queue":"mail","name":"order.work","version":"1","started":1,"succeeded":0,"failed":1,"retried":0,"wait":{"0":1},"run":{"0":1}}]');

insert into durable_job_step (scope_hash, job_id, job_created_at, name, kind, state, value, deadline, total, batch_id, created_at, updated_at) values
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'scheduled', 1798113600000009, 'decision', 'signal', 'sent', '{"by":"desk@zürich"}', null, 0, null, 1798113600000010, 1798113600000010);

insert into durable_outbox_message (id, destination, name, version, document, document_sha256, state, lock_token, lease_until, lease_epoch, send_count, failure_count, next_send_at, send_deadline, stop_code, receipt, correlation_id, trace_parent, trace_state, created_at, finished_at, ordering_key, last_error, changed_by) values
('pending', 'warehouse/süd', 'order.placed', '1', '{"id":"pending","name":"order.placed","version":"1","content":"{\"order\":\"pending ü\"}"}', '2566800f2c61c4d449e8060ff30c37aaa559f1b47185c05f03351ea8fce8df9f', 'pending', null, null, 0, 0, 0, 1798113600000000, 1798761600000000, null, null, 'processed', null, null, 1798113600000002, null, null, null, null),
('pending-2', null, 'order.placed', '1', '{"id":"pending-2","name":"order.placed","version":"1","content":"12345678901234567890"}', 'dd2d80e15df3986a46d03f393c65a510105f749d686f62c3d546a75a20994924', 'pending', null, null, 0, 0, 0, 1798113600000000, null, null, null, null, null, null, 1798113600000003, null, null, null, null),
('refused', 'carrier', 'order.shipped', '1', '{"id":"refused","name":"order.shipped","version":"1","content":"{\"order\":\"refused\"}"}', 'b01ab3991b255aeec5ea474351ffadfbaa412dcf60594b68d27b1f2b6af41952', 'review', null, null, 1, 1, 1, 1798113600000001, null, 'refused', null, null, null, null, 1798113600000001, null, 'refused', 'PermanentError: no route', null),
('sent', 'carrier', 'order.shipped', '1', '{"id":"sent","name":"order.shipped","version":"1","content":"{\"order\":\"sent\"}"}', 'bf2151242e7e587a468ec1045d378d3fe95cd529f5bfe17a1398d11591de1faf', 'sent', null, null, 1, 1, 0, 1798113600000000, null, null, null, null, null, null, 1798113600000000, 1798113600000000, 'sent', null, null);

insert into durable_recurring_job (scope_hash, id, scope, cron, time_zone, name, version, payload, queue, priority, max_attempts, timeout_ms, retry_policy, lifetime_ms, on_interrupt, metadata, missed, missed_limit, overlap, next_fire_at, last_fire_at, paused, created_at, updated_at, limit_key, failure_limit_key, subject) values
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'nightly', 'shop/Zürich 🛍', '30 2 * * *', 'Europe/Zurich', 'order.work', '2', '{"text":"count the cash"}', 'default', 0, 3, null, null, null, 'requeue', '{"kind":"nightly"}', 'one', null, 'skip', 1798162200000000, null, false, 1798113600000000, 1798113600000000, null, null, 'till:1'),
('6ed5bc8fecdacdf9c3d01c80f0c6117c1e04efec19156ec378a626aa9c951cce', 'weekly', 'shop/Zürich 🛍', '0 6 * * 1', 'UTC', 'order.work', '1', '{"text":"weekly"}', 'default', 0, 10, null, null, null, 'hold', null, 'all', 3, 'queue', 1798437600000000, null, true, 1798113600000000, 1798113600000000, null, null, null);
