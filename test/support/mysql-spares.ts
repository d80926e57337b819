// MySQL takes most of a second to create the library's tables, so a finished test leaves its tables to the next one.
import { createHash } from 'node:crypto';
import type { Connection, ResultSetHeader, RowDataPacket } from 'mysql2/promise';
import { withMysqlConnection } from './mysql.ts';

interface Spare {
  readonly name: string;
  /** The hash of the statements that created the tables. */
  readonly source: string;
  /** The hash of the tables' definitions right after that. */
  readonly definition: string;
}

const registry = 'mikro_orm_jobs_test.spare';
const maxSpares = 24;
/** The statistics of a larger table would outlive its rows. */
const maxDeletedRows = 50;
const inUse = new Map<string, Spare>();

/** Fills an empty database with the tables of `statements`: those of a spare database if they are unchanged, or new ones. */
export async function reuseOrCreateTables(
  name: string,
  statements: string,
  create: () => Promise<void>,
): Promise<void> {
  const source = hashOf(statements);

  await withMysqlConnection('mysql', async server => {
    const spare = await takeSpare(server, source);
    const isReused = spare !== undefined && (await moveTables(server, spare, name));
    if (spare !== undefined) await server.query(`drop database if exists ${spare.name}`);
    if (!isReused) await create();

    const definition = isReused ? spare.definition : (await describeDatabase(server, name)).definition;
    inUse.set(name, { name, source, definition });
  });
}

/** Offers the database as a spare. False if the caller has to drop it. */
export async function keepAsSpare(server: Connection, name: string): Promise<boolean> {
  const spare = inUse.get(name);
  if (!inUse.delete(name)) return false;

  await server.query(`insert into ${registry} set ?`, [spare]);
  for (const old of await rowsOf(server, `select name from ${registry} order by id desc limit ${maxSpares}, 10`)) {
    if (await unregister(server, old.name as string)) await server.query(`drop database if exists ${old.name}`);
  }

  return true;
}

async function takeSpare(server: Connection, source: string): Promise<Spare | undefined> {
  await server.query(`
    create database if not exists ${registry.split('.')[0]};
    create table if not exists ${registry} (id serial, name char(64) primary key, source char(64), definition char(64))
  `);

  for (const spare of (await rowsOf(server, `select * from ${registry} where source = '${source}'`)) as Spare[]) {
    if (await unregister(server, spare.name)) return spare;
  }

  return undefined;
}

/** False if another process was faster. */
async function unregister(server: Connection, name: string): Promise<boolean> {
  const [result] = await server.query<ResultSetHeader>(`delete from ${registry} where name = '${name}'`);

  return result.affectedRows === 1;
}

/** The tables move before they are emptied, so that a process that has outlived its test can't write to them. */
async function moveTables(server: Connection, spare: Spare, name: string): Promise<boolean> {
  const { tables, definition } = await describeDatabase(server, spare.name);
  if (definition !== spare.definition) return false;

  const moves = tables.map(table => `${spare.name}.${table.name} to ${name}.${table.name}`);
  await server.query(`set foreign_key_checks = 0; rename table ${moves.join(', ')}`);

  for (const table of tables) {
    const target = `${name}.${table.name}`;
    const [{ affectedRows }] = await server.query<ResultSetHeader>(`delete from ${target} limit ${maxDeletedRows}`);
    if (table.hasCounted || affectedRows === maxDeletedRows) await server.query(`truncate table ${target}`);
  }

  return true;
}

async function describeDatabase(server: Connection, database: string) {
  const counter = / AUTO_INCREMENT=\d+/;
  const names = await rowsOf(
    server,
    `select table_name as name from information_schema.tables where table_schema = '${database}' order by 1`,
  );
  const triggers = await rowsOf(
    server,
    `select trigger_name from information_schema.triggers where trigger_schema = '${database}'`,
  );

  const tables = [];
  for (const name of names.map(row => `\`${row.name}\``)) {
    const text = JSON.stringify(await rowsOf(server, `show create table ${database}.${name}`));
    tables.push({ name, text: text.replace(counter, ''), hasCounted: counter.test(text) });
  }

  return { tables, definition: hashOf(JSON.stringify([tables.map(table => table.text), triggers])) };
}

async function rowsOf(server: Connection, sql: string): Promise<RowDataPacket[]> {
  return (await server.query<RowDataPacket[]>(sql))[0];
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
