import type { MikroORM, Options } from '@mikro-orm/postgresql';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { MysqlFlavor } from '../../scripts/mysql-server.ts';
import { keepAsSpare, reuseOrCreateTables } from './mysql-spares.ts';
import { dropMysqlDatabase, mysqlFlavors, mysqlUrl, onMysqlServer } from './mysql.ts';
import { createFromTemplate, createPostgresDatabase, dropPostgresDatabase, postgresUrl } from './postgres-databases.ts';

export { postgresUrl };

export type Driver = 'sqlite' | 'postgresql' | MysqlFlavor;

/** The PostgreSQL flavour on every driver: tests use what both have (`em.execute`, `schema`, …). */
export type TestOrm = MikroORM;

export type OrmOptions = Omit<Options, 'entities' | 'driver' | 'clientUrl' | 'dbName'>;

export interface CreateOptions extends OrmOptions {
  /** SQLite only: a temporary WAL file instead of `:memory:`, so that `openOrm` and child processes can share it. */
  readonly file?: boolean;
  /** `false` leaves the database empty, for tests of migrations. @default true */
  readonly createSchema?: boolean;
  /** PostgreSQL only. @default the server's */
  readonly encoding?: string;
}

export interface OpenOptions extends OrmOptions {
  readonly dbName: string;
}

export const drivers = (process.env.DRIVERS ?? 'sqlite,postgresql').split(',') as Driver[];

/** The major under test: 6 when started by `npm test -- --suite v6`. */
export const mikroOrmMajor = process.env.MIKRO_ORM_MAJOR === '6' ? 6 : 7;

export function isMysql(driver: Driver): driver is MysqlFlavor {
  return driver === 'mysql' || driver === 'mariadb';
}

export function forEachDriver(define: (driver: Driver) => void): void {
  describe.each(drivers)('on %s', define);
}

/** Creates an ORM on a fresh database with the schema of `entities`. Pass it to `dropOrm` afterwards. */
export async function createOrm(
  driver: Driver,
  entities: Options['entities'],
  { file = false, createSchema = true, encoding, ...options }: CreateOptions = {},
): Promise<TestOrm> {
  const hasUsualSchema = createSchema && !encoding && Object.keys(options).every(name => schemaless.includes(name));
  if (driver === 'postgresql' && hasUsualSchema) return createFromKnownSchema(entities, options);

  const orm = await openOrm(driver, entities, { ...options, dbName: await createDatabase(driver, file, encoding) });
  if (createSchema) await (driver === 'mysql' ? reuseTables(orm) : createTables(orm));

  return orm;
}

/** The options that can't change the schema. */
const schemaless = ['pool', 'debug', 'logger', 'loggerFactory', 'colors', 'allowGlobalContext', 'subscribers'];
const knownSchemas: Array<{ entities: readonly unknown[]; statements: string }> = [];

/** Copies a template from the second use of `entities` on: only an open ORM can generate their statements. */
async function createFromKnownSchema(entities: Options['entities'] = [], options: OrmOptions): Promise<TestOrm> {
  const known = knownSchemas.find(
    each => each.entities.length === entities.length && each.entities.every((one, index) => one === entities[index]),
  );
  const dbName = await (known ? createFromTemplate(known.statements) : createPostgresDatabase());
  const orm = await openOrm('postgresql', entities, { ...options, dbName });

  if (known) {
    // Either way, the test starts with one open connection.
    await orm.em.execute('select 1');
  } else {
    await createTables(orm);
    knownSchemas.push({ entities: [...entities], statements: await orm.schema.getCreateSchemaSQL() });
  }

  return orm;
}

/** Opens another ORM, with its own connections, on an existing database: `dbNameOf(orm)`. */
export async function openOrm(
  driver: Driver,
  entities: Options['entities'],
  { dbName, ...options }: OpenOptions,
): Promise<TestOrm> {
  const server = driver === 'sqlite' ? {} : { clientUrl: serverUrl(driver) };
  const orm = await initialise(driver, { entities, dbName, ...server, ...options });
  if (driver === 'sqlite' && dbName !== ':memory:') {
    await orm.em.execute('pragma journal_mode = wal');
    // No fsync, as on the test PostgreSQL: a killed process loses nothing, and a slow disk would hold the lock past the
    // busy timeout.
    await orm.em.execute('pragma synchronous = off');
  }

  opened.add(orm);
  return orm;
}

export function dbNameOf(orm: TestOrm): string {
  return orm.config.get('dbName')!;
}

/** Closes the ORM and every other one on its database, then drops the database. */
export async function dropOrm(orm: TestOrm): Promise<void> {
  const dbName = dbNameOf(orm);
  const onSameDatabase = dbName === ':memory:' ? [orm] : [...opened].filter(other => dbNameOf(other) === dbName);

  for (const each of onSameDatabase) await closeOrm(each);
  await dropDatabase(dbName);
}

export async function closeOrm(orm: TestOrm): Promise<void> {
  opened.delete(orm);
  await orm.close(true);
}

const opened = new Set<TestOrm>();
const sqlitePrefix = path.join(os.tmpdir(), 'mikro-orm-jobs-sqlite-');

const driverPackages = {
  sqlite: () => import('@mikro-orm/sqlite'),
  postgresql: () => import('@mikro-orm/postgresql'),
  mysql: () => import('@mikro-orm/mysql'),
  mariadb: () => import('@mikro-orm/mariadb'),
};

async function initialise(driver: Driver, options: object): Promise<TestOrm> {
  const module: unknown = await driverPackages[driver]();

  return (module as { MikroORM: { init(options: object): Promise<TestOrm> } }).MikroORM.init(options);
}

export async function createTables(orm: TestOrm): Promise<void> {
  const schema = orm.schema as unknown as { create?(): Promise<void>; createSchema?(): Promise<void> };

  await (schema.create ? schema.create() : schema.createSchema!());
}

async function reuseTables(orm: TestOrm): Promise<void> {
  const statements = await orm.schema.getCreateSchemaSQL();
  const staysInOneDatabase = statements.includes('create table') && !statements.includes('`.`');

  await (staysInOneDatabase
    ? reuseOrCreateTables(dbNameOf(orm), statements, () => createTables(orm))
    : createTables(orm));
}

async function createDatabase(driver: Driver, file: boolean, encoding?: string): Promise<string> {
  if (driver === 'sqlite') return file ? path.join(fs.mkdtempSync(sqlitePrefix), 'test.db') : ':memory:';
  if (driver === 'postgresql') return createPostgresDatabase(encoding);

  const name = `${driver}_${randomUUID().replaceAll('-', '').slice(0, 16)}`;
  await onMysqlServer(driver, `create database ${name}`);

  return name;
}

async function dropDatabase(name: string): Promise<void> {
  const flavor = mysqlFlavors.find(each => name.startsWith(`${each}_`));
  if (flavor !== undefined) await dropMysqlDatabase(flavor, name, keepAsSpare);
  if (name.startsWith('t_')) await dropPostgresDatabase(name);
  if (name.startsWith(sqlitePrefix)) fs.rmSync(path.dirname(name), { recursive: true, force: true });
}

export function serverUrl(driver: Exclude<Driver, 'sqlite'>): string {
  return isMysql(driver) ? mysqlUrl(driver) : postgresUrl();
}
