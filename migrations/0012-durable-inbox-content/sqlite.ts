import { oneLine } from '../one-line.ts';

// Frozen: a released migration is never edited. Change the tables in a later one.

export function addContent(): string[] {
  return [
    `create table "durable_inbox_content" (
      "message_id" text not null,
      "consumer" text not null,
      "source" text not null,
      "ordering_key" text null,
      "ordered" integer not null,
      "ordinal" bigint not null,
      "state" text not null,
      "due_at" bigint null,
      "token" text null,
      "document" text not null,
      primary key ("message_id", "consumer")
    )`,
    `create index "durable_inbox_content_due" on "durable_inbox_content" (consumer, due_at, ordinal, message_id) where due_at is not null`,
    `create index "durable_inbox_content_key" on "durable_inbox_content" (ordering_key, consumer, state, ordinal)`,
    `create index "durable_inbox_content_order" on "durable_inbox_content" (consumer, ordinal)`,
  ].map(oneLine);
}

export function dropContent(): string[] {
  return [`drop table "durable_inbox_content"`];
}
