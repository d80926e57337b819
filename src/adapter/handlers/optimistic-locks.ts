import {
  Utils,
  type ChangeSet,
  type EntityManager,
  type EntityMetadata,
  type EntityProperty,
  type EventArgs,
  type EventSubscriber,
} from '@mikro-orm/core';
import { compareTexts } from '../../core/basics/text.ts';
import { beforeBatchCallback } from '../../core/contracts/batch-transaction.ts';
import { ormConnectionOf } from '../drivers/mikro-orm.ts';
import { sqlDialectOf } from '../sql/sql-dialect-of.ts';
import { syntaxOf } from '../sql/syntax-of.ts';
import { tableNameOf } from '../sql/tables.ts';
import { ownSubscriber } from '../transactions/state/own-subscribers.ts';

/** `tptChangeSets` (MikroORM 7) has the changes to the parent tables, with table-per-type inheritance. */
type Change = ChangeSet<object> & { readonly tptChangeSets?: readonly Change[] };
/** The database values of a primary key's columns. */
type Key = readonly unknown[];

/** How the rows of a table or view can be locked. */
interface Locking {
  readonly isPossible: boolean;
  indexHint: string;
}

interface SqlEntityManager {
  execute(sql: string, params: unknown[]): Promise<unknown[]>;
}

/** MariaDB turns a list of 1,000 values into a join, which doesn't lock in key order. */
const maxValuesPerStatement = 900;
/** The error number of MySQL and MariaDB for a hint that names no index. */
const missingIndex = 1176;

/** By entity and table name, because an entity can have a table in each tenant's schema. */
const knownTables = new WeakMap<EntityMetadata, Map<string, Locking>>();

/**
 * Makes optimistic locking hold if a batch handler's callback runs in this transaction, even with a single member.
 *
 * MikroORM 6 checks the `version` and `concurrencyCheck` properties of several rows with an unlocked SELECT,
 * so its UPDATE misses a change that commits between the two. With the rows locked first, that check is sufficient,
 * because the library's transactions are READ COMMITTED.
 *
 * @param em the transaction's, which has its own event manager. Its forks and savepoints are covered too
 */
export function enforceOptimisticLocksInBatch(em: EntityManager): void {
  if (ormConnectionOf(em).getKnex === undefined) return;

  // An ordinary handler may call several batch handlers.
  let isSubscribed = false;
  const subscribeOnce = () => {
    if (!isSubscribed) subscribe(em);
    isSubscribed = true;
  };
  Object.defineProperty(em, beforeBatchCallback, { value: subscribeOnce, configurable: true });
}

function subscribe(em: EntityManager): void {
  if (sqlDialectOf(em).hasOneWriter || em.config.get('useBatchUpdates') === false) return;

  const versioned = [...em.getMetadata()].filter(meta => meta.versionProperty || meta.concurrencyCheckKeys.size > 0);
  if (versioned.length > 0) em.getEventManager().registerSubscriber(new RowLocker(versioned));
}

/**
 * Locks a table's rows just before MikroORM updates them. `onFlush` would be too early: it would lock them ahead of the
 * tables that MikroORM writes first, and so deadlock with other flushes.
 */
class RowLocker implements EventSubscriber<object> {
  readonly [ownSubscriber] = true;
  readonly #entities: readonly EntityMetadata[];
  readonly #handled = new WeakSet<Change>();

  constructor(entities: readonly EntityMetadata[]) {
    this.#entities = entities;
  }

  getSubscribedEntities() {
    return this.#entities.map(meta => meta.class);
  }

  async beforeUpdate({ em, changeSet }: EventArgs<object>): Promise<void> {
    if (this.#handled.has(changeSet!)) return;

    const changes = updatedWith(changeSet!, em);
    changes.forEach(change => this.#handled.add(change));
    // The UPDATE of a single row compares its version itself.
    if (changes.length > 1) await lockRows(em, changes);
  }
}

/** The changes that MikroORM groups with this one. An extra update, as for a swap of unique values, is in no group. */
function updatedWith(change: Change, em: EntityManager): Change[] {
  const { type, schema, meta } = change;
  const group = (em.getUnitOfWork(false).getChangeSets() as Change[])
    .flatMap(each => [each, ...(each.tptChangeSets ?? [])])
    .filter(each => each.type === type && each.schema === schema)
    .filter(each => each.meta.tableName === meta.tableName && each.meta.root.className === meta.root.className);

  return group.includes(change) ? group : [];
}

/** `LockMode.PESSIMISTIC_WRITE` is too strong: unlike the UPDATE, it conflicts with PostgreSQL's foreign key checks. */
async function lockRows(em: EntityManager, changes: readonly Change[]): Promise<void> {
  const { meta, schema } = changes[0]!;
  // With table-per-type inheritance, the version can be in another table.
  const props = (meta as { readonly ownProps?: EntityProperty[] }).ownProps ?? meta.props;
  const version = props.find(prop => prop.version || prop.concurrencyCheck);
  if (version === undefined) return;

  const platform = em.getPlatform();
  const fields = meta.getPrimaryProps().flatMap(prop => prop.fieldNames);
  const columns = fields.map(field => platform.quoteIdentifier(field)).join(', ');
  const row = `(${fields.map(() => '?').join(', ')})`;
  const table = tableNameOf(em, meta, schema);
  const locking = await lockingOf(em, meta, table);
  if (!locking.isPossible) return;

  // Without the hint, or with only the key selected, InnoDB may scan the table, and wait for the locks of other rows.
  const lock = (chunk: readonly Key[]) =>
    (em as unknown as SqlEntityManager).execute(
      `select ${platform.quoteIdentifier(version.fieldNames[0]!)} from ${table} ${locking.indexHint} ` +
        `where (${columns}) in (${chunk.map(() => row).join(', ')}) order by ${columns} ${sqlDialectOf(em).rowLock.sql}`,
      chunk.flat(),
    );

  const keys = changes.map(keyOf).sort(compareKeys);
  const size = Math.floor(maxValuesPerStatement / fields.length);
  for (let start = 0; start < keys.length; start += size) {
    const chunk = keys.slice(start, start + size);
    await lock(chunk).catch((error: { readonly errno?: unknown }) => {
      if (error.errno !== missingIndex) throw error;

      // It is a view, or a table without a primary key.
      locking.indexHint = '';
      return lock(chunk);
    });
  }
}

async function lockingOf(em: EntityManager, meta: EntityMetadata, table: string): Promise<Locking> {
  const tables = knownTables.get(meta) ?? knownTables.set(meta, new Map()).get(meta)!;
  if (!tables.has(table)) {
    const indexHint = syntaxOf(em.getPlatform()).useIndex('primary').sql;
    tables.set(table, { isPossible: await canLock(em, table), indexHint });
  }

  return tables.get(table)!;
}

async function canLock(em: EntityManager, table: string): Promise<boolean> {
  const query = sqlDialectOf(em).lockableTable;
  return query === undefined || (await (em as unknown as SqlEntityManager).execute(query.sql, [table])).length > 0;
}

function keyOf(change: Change): Key {
  return Utils.getOrderedPrimaryKeys(change.getPrimaryKey(true) as never, change.meta);
}

/** Approximates the database's order, so that locks are taken in key order across statements too. */
function compareKeys(a: Key, b: Key): number {
  return a.reduce<number>((order, value, at) => order || compareValues(value, b[at]), 0);
}

/** A `bigint` column can have strings as values. */
function compareValues(a: unknown, b: unknown): number {
  return Buffer.isBuffer(a) ? a.compare(b as Buffer) : Number(a) - Number(b) || compareTexts(String(a), String(b));
}
