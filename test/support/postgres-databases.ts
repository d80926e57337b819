// The tests' databases on the shared PostgreSQL server.
import { createHash, randomUUID } from 'node:crypto';
import pg from 'pg';

export function postgresUrl(): string {
  const url = process.env.TEST_PG_URL;
  if (!url) throw new Error('TEST_PG_URL is not set: the global set-up starts PostgreSQL and sets it.');

  return url;
}

/** Creates an empty database, and returns its name. */
export function createPostgresDatabase(encoding?: string): Promise<string> {
  const settings = encoding === undefined ? '' : `encoding '${encoding}' locale 'C' template template0`;

  return connected(server => create(server, settings));
}

/** Creates a database as `statements` would, with the same catalog and statistics, but faster. */
export function createFromTemplate(statements: string): Promise<string> {
  const template = `template_${createHash('sha256').update(statements).digest('hex').slice(0, 32)}`;

  return connected(async server => {
    // Other workers may want the same template.
    await server.query('select pg_advisory_lock(hashtext($1))', [template]);
    if ((await server.query('select from pg_database where datname = $1', [template])).rowCount === 0) {
      const draft = await create(server, '');
      await connected(client => client.query(statements), draft);
      await server.query(`alter database ${draft} rename to ${template}`);
    }
    await server.query('select pg_advisory_unlock_all()');

    return create(server, `template ${template}`);
  });
}

/**
 * A `pg` pool reports its end before its connections have closed. Terminating one of those emits an error on the pool, which may have
 * no listener, so only connections that outlast the grace period are terminated.
 */
export function dropPostgresDatabase(name: string): Promise<void> {
  const clients = "select from pg_stat_activity where datname = $1 and backend_type = 'client backend'";

  return connected(async server => {
    // Counts instead of reading the clock, which a test may have faked.
    for (let turn = 0; turn < 300 && (await server.query(clients, [name])).rowCount !== 0; turn++) {
      await server.query('select pg_sleep(0.005)');
    }
    await server.query(`drop database if exists ${name} with (force)`);
  });
}

async function create(server: pg.Client, settings: string): Promise<string> {
  const name = `t_${randomUUID().replaceAll('-', '').slice(0, 16)}`;
  const { rows } = await server.query<{ server_version_num: string }>('show server_version_num');
  // From version 15 on, the default writes every page to the WAL.
  const strategy = Number(rows[0]!.server_version_num) >= 150_000 ? 'strategy file_copy' : '';
  await server.query(`create database ${name} ${settings} ${strategy}`);

  return name;
}

async function connected<T>(work: (client: pg.Client) => Promise<T>, database?: string): Promise<T> {
  const url =
    database === undefined ? postgresUrl() : Object.assign(new URL(postgresUrl()), { pathname: database }).href;
  const client = new pg.Client({ connectionString: url });
  await client.connect();

  try {
    return await work(client);
  } finally {
    await client.end();
  }
}
