import type { EntityManager, EntityMetadata } from '@mikro-orm/core';
import { metadataOf } from './registered.ts';
import { syntaxOf } from './syntax-of.ts';

/** What SQL platforms add to the `Platform` of @mikro-orm/core. */
interface SqlPlatform {
  supportsSchemas?(): boolean;
}

interface Driver {
  getTableName(meta: EntityMetadata, options: { readonly schema: string | undefined }): string;
}

/**
 * A table's quoted name as MikroORM writes it for this schema. The entity's own schema takes precedence, and the
 * default schema is omitted, so that `search_path` applies.
 */
export function tableName(em: EntityManager, entity: abstract new () => object, schema: string | undefined): string {
  const meta = metadataOf(em, entity);
  const platform = em.getPlatform();

  return (platform as SqlPlatform).supportsSchemas?.() || syntaxOf(platform).schemasAreDatabases
    ? (em.getDriver() as unknown as Driver).getTableName(meta, { schema })
    : platform.quoteIdentifier(meta.tableName);
}

interface Connection {
  readonly connected?: boolean;
  readonly options: { readonly clientUrl?: string; readonly schema?: string };
}

/** The schema that an EntityManager without one of its own writes to. */
export function configuredSchema(em: EntityManager): string | undefined {
  const { connected, options } = em.getConnection('write') as unknown as Connection;
  // MikroORM 7 connects lazily, and only then reads the schema from the connection string.
  const unread = connected === false && options.schema === undefined && options.clientUrl;

  return (unread && URL.canParse(unread) && new URL(unread).searchParams.get('schema')) || em.config.get('schema');
}
