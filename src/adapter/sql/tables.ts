import type { EntityManager, EntityMetadata } from '@mikro-orm/core';
import {
  IdempotencyClaim,
  InboxMessage,
  Job,
  JobAttempt,
  JobAudit,
  JobDependency,
  JobExecutor,
  JobQueue,
  JobStatistics,
  OutboxMessage,
  RecurringJob,
} from '../../entities/index.ts';
import { configuredSchema, tableName } from './table-name.ts';
import { Raw } from './statement.ts';

/** The tables' names as SQL writes them, with the schema that an EntityManager writes to. */
export interface Tables {
  readonly job: Raw;
  readonly attempt: Raw;
  readonly executor: Raw;
  readonly dependency: Raw;
  readonly queue: Raw;
  readonly recurring: Raw;
  readonly idempotency: Raw;
  readonly inbox: Raw;
  readonly outbox: Raw;
  readonly audit: Raw;
  readonly statistics: Raw;
}

/** By the ORM's metadata and the schema: every stage asks for them, and a host with a schema for each tenant has some hundreds. */
const known = new WeakMap<object, Map<string | undefined, Tables>>();

/** The tables that this EntityManager writes to: a fork may have a schema of its own, and so may a request. */
export function tablesOf(em: EntityManager): Tables {
  const metadata = em.getMetadata();
  const bySchema = known.get(metadata) ?? new Map<string | undefined, Tables>();
  known.set(metadata, bySchema);

  const schema = em.schema ?? configuredSchema(em);
  const tables = bySchema.get(schema) ?? namedIn(em, schema);
  bySchema.set(schema, tables);

  return tables;
}

/** The tables of the ORM itself, whatever request the call comes from: there its own EntityManager answers for the request's. */
export function ownTablesOf(em: EntityManager): Tables {
  return tablesOf(em.getContext(false) === em ? em : em.fork({ disableContextResolution: true }));
}

export interface TableName {
  /** Without schema or quotes. */
  readonly name: string;
  readonly quoted: Raw;
}

/** A table as its entity defines it. */
export interface TableDefinition extends TableName {
  readonly key: keyof Tables;
  readonly columns: readonly string[];
}

export function definitionsOf(em: EntityManager, tables: Tables): TableDefinition[] {
  return tableKeys.map(key => {
    const { tableName: name, props } = em.getMetadata().get(entities[key] as never) as EntityMetadata;
    return { key, name, quoted: tables[key], columns: props.flatMap(({ fieldNames }) => fieldNames) };
  });
}

const entities: Readonly<Record<keyof Tables, abstract new () => object>> = {
  job: Job,
  attempt: JobAttempt,
  executor: JobExecutor,
  queue: JobQueue,
  recurring: RecurringJob,
  idempotency: IdempotencyClaim,
  inbox: InboxMessage,
  outbox: OutboxMessage,
  audit: JobAudit,
  statistics: JobStatistics,
  dependency: JobDependency,
};
const tableKeys = Object.keys(entities) as ReadonlyArray<keyof Tables>;

function namedIn(em: EntityManager, schema: string | undefined): Tables {
  const names = tableKeys.map(key => [key, new Raw(tableName(em, entities[key], schema))]);
  return Object.fromEntries(names) as Record<keyof Tables, Raw>;
}
