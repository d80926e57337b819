// Frozen: a released migration is never edited. Change the tables in a later one.

export function addContent(schema?: string): string[] {
  const table = qualified(schema);

  return [
    `create table ${table} (
      "message_id" varchar(255) not null,
      "consumer" varchar(255) not null,
      "source" varchar(255) not null,
      "ordering_key" varchar(255) null,
      "ordered" boolean not null,
      "ordinal" bigint not null,
      "state" varchar(16) not null,
      "due_at" bigint null,
      "token" varchar(36) null,
      "document" text not null,
      primary key ("message_id", "consumer")
    )`,
    `create index "durable_inbox_content_due" on ${table} (consumer, due_at, ordinal, message_id) where due_at is not null`,
    `create index "durable_inbox_content_key" on ${table} (ordering_key, consumer, state, ordinal)`,
    `create index "durable_inbox_content_order" on ${table} (consumer, ordinal)`,
  ];
}

export function dropContent(schema?: string): string[] {
  return [`drop table ${qualified(schema)}`];
}

function qualified(schema: string | undefined): string {
  return `${schema ? `"${schema.replaceAll('"', '""')}".` : ''}"durable_inbox_content"`;
}
