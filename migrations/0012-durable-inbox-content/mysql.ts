// Frozen: a released migration is never edited. Change the tables in a later one.

const binary = 'character set utf8mb4 /*!80017 collate utf8mb4_0900_bin */ /*M! collate utf8mb4_nopad_bin */';

/** One statement, which commits, so a run that failed before it was recorded can be repeated. */
export function addContent(schema?: string): string[] {
  return [
    `create table if not exists ${qualified(schema)} (
      message_id varchar(255) ${binary} not null,
      consumer varchar(255) ${binary} not null,
      source varchar(255) ${binary} not null,
      ordering_key varchar(255) ${binary},
      ordered tinyint(1) not null,
      ordinal bigint not null,
      state varchar(16) ${binary} not null,
      due_at bigint,
      token varchar(36) ${binary},
      document mediumtext ${binary} not null,
      primary key (message_id, consumer),
      index durable_inbox_content_due (consumer, due_at, ordinal, message_id),
      index durable_inbox_content_key (ordering_key, consumer, state, ordinal),
      index durable_inbox_content_order (consumer, ordinal)
    ) default character set utf8mb4 engine = InnoDB row_format = dynamic`,
  ];
}

export function dropContent(schema?: string): string[] {
  return [`drop table if exists ${qualified(schema)}`];
}

function qualified(schema: string | undefined): string {
  return `${schema ? `\`${schema.replaceAll('`', '``')}\`.` : ''}durable_inbox_content`;
}
