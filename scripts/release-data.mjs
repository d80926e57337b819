// A database as this version makes and leaves it, as SQL, and what programs read there. For scripts/keep-release.mjs:
//   node scripts/release-data.mjs sqlite|postgresql <where>
import { Migrator } from '@mikro-orm/migrations';
import os from 'node:os';
import * as library from '../dist/index.mjs';
import { jobMigrations } from '../dist/migrations.mjs';
import { read } from '../test/released/read.ts';
import { fill, shop } from './release-rows.mjs';

const [driver, where] = process.argv.slice(2);
const { MikroORM } = await import(`@mikro-orm/${driver}`);
const ran = [];

const orm = await open();
if (driver === 'sqlite') await orm.em.execute('pragma journal_mode = wal');
await orm.migrator.up();
const schema = ran.map(sqlOf).filter(sql => /^(create|alter|drop) /.test(sql));

await fill(orm);

const reader = await open(); // what never ends may hold the other one's connection
const tables = library.jobEntities.map(({ meta }) => meta.tableName).sort();
const migrations = jobMigrations.map(({ name }) => ({ name }));
const rows = [insertInto('mikro_orm_migrations', migrations)];
for (const table of tables) rows.push(insertInto(table, await reader.em.execute(`select * from ${table}`)));
const answers = sorted(await read(reader, library, shop));

process.stdout.write(withoutChance(`${[...schema, ...rows].join(';\n\n')};\n\0${answers.join('\n')}\n`));
process.exit(); // some of it would never end

function open() {
  return MikroORM.init({
    ...(driver === 'sqlite' ? { dbName: where } : { clientUrl: where }),
    entities: library.jobEntities,
    extensions: [Migrator],
    migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
    debug: ['query'],
    colors: false,
    logger: message => void ran.push(message),
  });
}

function sqlOf(message) {
  return /^\[query\] (.*?);?(?: \[took [^\]]*\])?$/s.exec(message)[1];
}

function insertInto(table, rows) {
  if (rows.length === 0) throw new Error(`${table} is empty. Add rows in scripts/release-rows.mjs.`);
  const lines = sorted(rows.map(row => `(${Object.values(row).map(literal).join(', ')})`));

  return `insert into ${table} (${Object.keys(rows[0]).join(', ')}) values\n${lines.join(',\n')}`;
}

function literal(value) {
  if (typeof value !== 'string') return String(value);

  return /^\d{16}$/.test(value) ? value : `'${value.replaceAll("'", "''")}'`; // PostgreSQL's bigint comes as text
}

function sorted(lines) {
  const known = line => line.replaceAll(uuid(), '');

  return lines.sort((a, b) => (known(a) < known(b) ? -1 : 1));
}

/** The same text whenever and wherever it is made. */
function withoutChance(text) {
  const seen = [...new Set(text.match(uuid()))];
  // NATS stamps a dead letter with the real time. Only the order of those times matters.
  const sentAt = /(?<=sentAt\\?":)\d{16}/g;
  const sendingTimes = [...new Set(text.match(sentAt))].sort();

  return text
    .replaceAll(sentAt, found => `${1_798_000_000_000_000 + sendingTimes.indexOf(found)}`)
    .replaceAll(uuid(), found => `00000000-0000-4000-8000-${String(seen.indexOf(found) + 1).padStart(12, '0')}`)
    .replaceAll(os.hostname(), 'alpha');
}

function uuid() {
  return /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
}
